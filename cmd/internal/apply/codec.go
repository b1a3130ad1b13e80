package apply

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/model"
)

// codec converts values of type V from and to text. Parsing what it has formatted returns the same value.
type codec[V any] struct {
	syntax
	parse  func(string) (V, error)
	format func(V) string
}

// syntax is how a value appears in YAML.
type syntax struct {
	schema object
	isText bool // a dump quotes it if it looks like a number or a boolean
	isList bool // it can be a list, which stands for its items joined by commas
}

func plainText[V ~string]() codec[V] {
	return codec[V]{
		syntax: syntax{schema: object{"type": "string"}, isText: true},
		parse:  func(text string) (V, error) { return V(text), nil },
		format: func(v V) string { return string(v) },
	}
}

var boolean = codec[bool]{
	syntax: syntax{schema: object{"type": "boolean"}},
	format: strconv.FormatBool,
	parse: func(text string) (bool, error) {
		switch strings.ToLower(text) {
		case "true", "yes", "on":
			return true, nil
		case "false", "no", "off":
			return false, nil
		}
		return false, fmt.Errorf("%q is neither true nor false", text)
	},
}

// toggle is a boolean that differs from an omitted one.
var toggle = codec[model.Toggle]{
	syntax: boolean.syntax,
	format: func(t model.Toggle) string {
		if t == 0 {
			return ""
		}
		return boolean.format(t == model.On)
	},
	parse: func(text string) (model.Toggle, error) {
		isOn, err := boolean.parse(text)
		if isOn {
			return model.On, err
		}
		return model.Off, err
	},
}

// choice is a value with a name. It ignores case, spaces, and the order of parts that commas separate.
func choice[V comparable](values map[string]V) codec[V] {
	names := slices.Sorted(maps.Keys(values))
	return codec[V]{
		syntax: syntax{schema: object{"enum": names}, isText: true},
		parse: func(text string) (V, error) {
			value, ok := values[strings.Join(slices.Sorted(slices.Values(splitList(text))), ",")]
			if !ok {
				return value, fmt.Errorf("%q is not one of %q", text, names)
			}
			return value, nil
		},
		format: func(v V) string {
			for _, name := range names {
				if values[name] == v {
					return name
				}
			}
			return "unknown" // from a later release
		},
	}
}

func splitList(text string) (items []string) {
	for item := range strings.SplitSeq(strings.ToLower(text), ",") {
		items = append(items, strings.TrimSpace(item))
	}
	return items
}

// maxCount leaves out model.Unlimited, which a request uses to remove a limit.
const maxCount = math.MaxUint32 - 1

func count(least, most uint32) codec[uint32] {
	return codec[uint32]{
		syntax: syntax{schema: object{"type": "integer", "minimum": least}},
		format: func(n uint32) string { return strconv.FormatUint(uint64(n), 10) },
		parse: func(text string) (uint32, error) {
			n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 64)
			if err != nil {
				return 0, fmt.Errorf("%q is not a whole number of at least %d", text, least)
			}
			return uint32(n), checkRange(text, n, uint64(least), uint64(most))
		},
	}
}

func size[V uint32 | uint64](least, most V) codec[V] {
	return codec[V]{
		syntax: syntax{schema: object{"type": []string{"string", "integer"}}},
		format: func(n V) string { return formatSize(uint64(n)) },
		parse: func(text string) (V, error) {
			// The API accepts larger numbers than ParseSize, and a dump must be readable.
			n, err := strconv.ParseUint(text, 10, 64)
			if err != nil {
				n, err = cli.ParseSize(text)
			}
			if err != nil {
				return 0, err
			}
			return V(n), checkRange(text, n, uint64(least), uint64(most))
		},
	}
}

func checkRange(text string, n, least, most uint64) error {
	switch {
	case n < least:
		return fmt.Errorf("%s is below the minimum of %d", text, least)
	case n > most:
		return fmt.Errorf("%s exceeds the maximum of %d", text, most)
	}
	return nil
}

// formatSize uses the largest unit that needs no rounding.
func formatSize(n uint64) string {
	const maxWithUnit = 1 << 62 // the limit of input.ParseSize
	unit := ""
	for _, larger := range []string{"KiB", "MiB", "GiB", "TiB"} {
		if n == 0 || n%1024 != 0 || n > maxWithUnit {
			break
		}
		n, unit = n/1024, larger
	}
	return strconv.FormatUint(n, 10) + unit
}

// Durations differ in what they accept besides a positive time. Where 0 means that a field is not set, it is
// formatted as "default", which only changes print.
var (
	positiveDuration = duration(false, false)
	durationOrZero   = duration(true, false)
	retentionTime    = duration(false, true)
)

func duration(allowsZero, allowsForever bool) codec[time.Duration] {
	schema := object{"type": "string"}
	if allowsZero {
		schema = object{"anyOf": []object{schema, {"const": 0}}}
	}
	return codec[time.Duration]{
		syntax: syntax{schema: schema},
		format: func(d time.Duration) string {
			switch {
			case d == 0 && !allowsZero:
				return "default"
			case d == model.RetentionForever && allowsForever:
				return "forever"
			}
			return formatDuration(d)
		},
		parse: func(text string) (time.Duration, error) {
			if allowsForever && strings.EqualFold(strings.TrimSpace(text), "forever") {
				return model.RetentionForever, nil
			}
			d, err := parseDuration(text)
			switch {
			case err != nil:
				return 0, err
			case d < 0:
				return 0, errors.New("must not be negative")
			case d == 0 && allowsForever:
				return 0, errors.New("must be positive; write forever for no limit, or omit it for the default")
			case d == 0 && !allowsZero:
				return 0, errors.New("must be positive; omit it for the default")
			}
			return d, nil
		},
	}
}

// The API accepts longer durations than the flags do. Those are written in Go's notation.
func formatDuration(d time.Duration) string {
	if d > cli.MaxDuration {
		return d.String()
	}
	return cli.FormatDuration(d)
}

func parseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil && d > cli.MaxDuration {
		return d, nil
	}
	return cli.ParseDuration(text)
}
