package cli

import (
	"reflect"
	"regexp"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/tapedeck/tapedeck/core/model"
)

// Mappers returns the parser options that decode durations and integers. A duration flag
// with the tag forever:"" also accepts "forever", which becomes model.RetentionForever.
func Mappers() []kong.Option {
	options := []kong.Option{kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(decodeDuration))}
	defaults := kong.NewRegistry().RegisterDefaults()
	for _, zero := range []any{0, int32(0), int64(0), uint(0), uint32(0), uint64(0)} {
		t := reflect.TypeOf(zero)
		options = append(options, kong.TypeMapper(t, withoutOctal(defaults.ForType(t))))
	}
	return options
}

func decodeDuration(ctx *kong.DecodeContext, target reflect.Value) error {
	var text string
	if err := ctx.Scan.PopValueInto("duration", &text); err != nil {
		return err
	}
	if ctx.Value.Tag.Has("forever") && strings.EqualFold(strings.TrimSpace(text), "forever") {
		target.SetInt(int64(model.RetentionForever))
		return nil
	}
	d, err := ParseDuration(text)
	target.SetInt(int64(d))
	return err
}

var leadingZeros = regexp.MustCompile(`^0+(\d)`)

// withoutOctal makes an integer mapper read a zero-padded number, such as an offset copied
// from a file name, as decimal.
func withoutOctal(next kong.Mapper) kong.MapperFunc {
	return func(ctx *kong.DecodeContext, target reflect.Value) error {
		if text, ok := ctx.Scan.Peek().Value.(string); ok {
			ctx.Scan.PushTyped(leadingZeros.ReplaceAllString(strings.TrimSpace(text), "$1"), ctx.Scan.Pop().Type)
		}
		return next.Decode(ctx, target)
	}
}
