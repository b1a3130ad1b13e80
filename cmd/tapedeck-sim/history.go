package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/checker"
	commandline "github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxIgnoredFields limits the field names that readHistory reports.
const maxIgnoredFields = 20

// readHistory reads a history and rejects mistakes that could hide a violation: a history
// without operations, a successful publish without messages, and an unknown field that
// resembles a missing one. It skips other unknown fields and returns up to 20 of their names.
func readHistory(r io.Reader) (h *checker.History, final checker.Final, ignored []string, err error) {
	if r, err = commandline.DecodeText(r); err != nil {
		return nil, final, nil, err
	}
	check := &fieldCheck{}
	h, final, err = checker.ReadChecked(r, func(text []byte, op *checker.Op, knownFields bool) error {
		if !knownFields {
			if err := check.line(text); err != nil {
				return err
			}
		}
		if op != nil && op.Publish != nil && op.Outcome == checker.OutcomeOK && len(op.Publish.Messages) == 0 {
			return errors.New(`a successful publish requires "messages" with at least one message`)
		}
		return nil
	})
	if _, ok := errors.AsType[*json.SyntaxError](err); ok {
		err = fmt.Errorf("%w; expected JSON Lines: one object per line, ending in LF or CRLF, with no enclosing array", err)
	}
	if err == nil && len(h.Ops) == 0 {
		err = errors.New("the history contains no operations")
	}
	return h, final, check.ignored, err
}

// historyLine has every field that a line of a history can have.
type historyLine struct {
	checker.Op
	Log     *checker.FinalLog          `json:"log"`
	Cursors *checker.FinalSubscription `json:"cursors"`
	Drained *bool                      `json:"drained"`
	Fault   *checker.Annotation        `json:"fault"`
}

// fieldCheck compares the field names in a history with those of the format.
type fieldCheck struct{ ignored []string }

func (c *fieldCheck) line(text []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var v any
	if err := decoder.Decode(&v); err != nil {
		return err
	}
	return c.value(v, reflect.TypeFor[historyLine](), "")
}

// value checks a decoded JSON value against the type that it is read into.
func (c *fieldCheck) value(v any, t reflect.Type, path string) error {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			if err := c.value(item, t, path); err != nil {
				return err
			}
		}
	case map[string]any:
		if t.Kind() == reflect.Struct {
			return c.object(v, t, path)
		}
	}
	return nil
}

func (c *fieldCheck) object(v map[string]any, t reflect.Type, path string) error {
	unknown := slices.Sorted(maps.Keys(v))
	var missing []string
	for _, field := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch i := slices.IndexFunc(unknown, func(key string) bool { return strings.EqualFold(key, name) }); {
		case name == "":
		case i >= 0:
			if err := c.value(v[unknown[i]], field.Type, path+name+"."); err != nil {
				return err
			}
			unknown = slices.Delete(unknown, i, i+1)
		case path != "" || field.Type.Kind() != reflect.Pointer: // a line always lacks all kinds but one
			missing = append(missing, name)
		}
	}
	for _, key := range unknown {
		near := model.Closest(strings.ToLower(key), missing)
		if near == "" && slices.Contains(missing, "payload") {
			near = "payload" // without it, all messages are equal
		}
		if near != "" {
			return fmt.Errorf("unknown field %q; did you mean %q?", path+key, near)
		}
		if len(c.ignored) < maxIgnoredFields && !slices.Contains(c.ignored, path+key) {
			c.ignored = append(c.ignored, path+key)
		}
	}
	return nil
}
