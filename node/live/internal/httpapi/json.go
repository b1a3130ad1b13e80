package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/tapedeck/tapedeck/core/model"
)

// The library's errors: where, and what.
var (
	jsonPlace   = regexp.MustCompile(`^proto:\s*(syntax error )?\(line (\d+):(\d+)\): (.*)$`)
	jsonEnum    = regexp.MustCompile(`^invalid value for enum field (\w+): (.*)$`)
	jsonUnknown = regexp.MustCompile(`^unknown field "(.*)"$`)
	jsonOneof   = regexp.MustCompile(`^error parsing "(\w+)", oneof \S+\.(\w+) is already set$`)
	// In good JSON, as encoding/json sees it, only one half of a surrogate pair is met so.
	jsonHalf   = regexp.MustCompile(`unexpected EOF|invalid escape code`)
	jsonBefore = regexp.MustCompile(`"(\w+)"\s*:\s*$`)
)

// explainJSON says what is wrong with a request's JSON, and what may stand there.
func explainJSON(err error, msg any, text []byte) error {
	m, ok := msg.(proto.Message)
	// What the library writes between words is not always the same kind of space.
	found := jsonPlace.FindStringSubmatch(strings.ReplaceAll(err.Error(), "\u00a0", " "))
	whole := json.Valid(text) && utf8.Valid(text)
	if whole && jsonHalf.MatchString(err.Error()) {
		return errors.New("unpaired surrogate: \\ud800 to \\udbff must be followed by \\udc00 to \\udfff")
	}
	if ok && found == nil && strings.Contains(err.Error(), "unexpected EOF") {
		return errors.New("unexpected end of JSON input")
	}
	if !ok || found == nil {
		return err
	}
	d, what := m.ProtoReflect().Descriptor(), found[4]
	place := fmt.Sprintf("at line %s, character %s", found[2], found[3])
	if found[1] != "" && whole {
		return wrongType(d, text, found[2], found[3], what)
	}
	if found[1] != "" {
		return fmt.Errorf("invalid JSON %s: %s", place, what)
	}
	if x := jsonEnum.FindStringSubmatch(what); x != nil {
		if names := enumNames(d, protoreflect.Name(x[1]), map[protoreflect.FullName]bool{}); len(names) > 0 {
			return fmt.Errorf("%s is %s %s; use %s", x[1], x[2], place, strings.Join(names, " or "))
		}
	}
	if x := jsonOneof.FindStringSubmatch(what); x != nil {
		if o := d.Oneofs().ByName(protoreflect.Name(x[2])); o != nil {
			var names []string
			for i := range o.Fields().Len() {
				names = append(names, o.Fields().Get(i).JSONName())
			}
			return fmt.Errorf("%s %s conflicts with another field: only one of %s may be given",
				x[1], place, strings.Join(names, ", "))
		}
	}
	if x := jsonUnknown.FindStringSubmatch(what); x != nil {
		d = enclosingMessage(d, text[:byteOffset(text, found[2], found[3])])
		names := fieldNames(d)
		if near := model.Closest(x[1], names); near != "" {
			return fmt.Errorf("%s %s; did you mean %q?", what, place, near)
		}
		return fmt.Errorf("%s %s; %s has %s", what, place, d.Name(), strings.Join(names, ", "))
	}
	return errors.New(what + " " + place)
}

// wrongType says which field of good JSON has a value that it cannot have.
func wrongType(d protoreflect.MessageDescriptor, text []byte, line, character, what string) error {
	at := byteOffset(text, line, character)
	what = strings.TrimPrefix(what, "unexpected token ") + " is of the wrong type"
	if x := jsonBefore.FindSubmatch(text[max(0, at-maxJSONErrorBytes):at]); x != nil {
		what = fmt.Sprintf("field %s: %s", x[1], what)
	}
	return fmt.Errorf("%s, at line %s, character %s of a %s", what, line, character, d.Name())
}

// byteOffset converts a position in an error of protojson to an index into text.
func byteOffset(text []byte, line, character string) int {
	rest, at := text, 0
	row, _ := strconv.Atoi(line)
	column, _ := strconv.Atoi(character)
	for range row - 1 {
		next := bytes.IndexByte(rest, '\n') + 1
		rest, at = rest[next:], at+next
	}
	for range column - 1 {
		_, size := utf8.DecodeRune(rest)
		rest, at = rest[size:], at+size
	}
	return at
}

// fieldNames are a message's fields.
func fieldNames(d protoreflect.MessageDescriptor) (names []string) {
	for i := range d.Fields().Len() {
		names = append(names, d.Fields().Get(i).JSONName())
	}
	return names
}

// enumNames are the values that a field of a message, or of one inside it, may have.
func enumNames(d protoreflect.MessageDescriptor, field protoreflect.Name,
	seen map[protoreflect.FullName]bool) (names []string) {
	if seen[d.FullName()] {
		return nil
	}
	seen[d.FullName()] = true
	for i := range d.Fields().Len() {
		f := d.Fields().Get(i)
		if e := f.Enum(); e != nil && (f.Name() == field || f.JSONName() == string(field)) {
			for k := range e.Values().Len() {
				if v := e.Values().Get(k); v.Number() != 0 {
					names = append(names, string(v.Name()))
				}
			}
			return names
		}
		if f.Message() != nil && names == nil {
			names = enumNames(f.Message(), field, seen)
		}
	}
	return names
}
