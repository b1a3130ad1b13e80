package tier

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

func TestSettingsRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.Make[model.Tiering]().Draw(t, "settings")
		want.Owned = append(want.Owned, 1) // an empty list may decode as nil
		var encoder wire.Codec
		CodeSettings(&encoder, &want)
		var got model.Tiering
		decoder := wire.Codec{Buf: encoder.Buf, Decoding: true}
		CodeSettings(&decoder, &got)
		if decoder.Err != nil || len(decoder.Buf) > 0 || !reflect.DeepEqual(got, want) {
			t.Fatalf("decoded %+v, %v, and left %d bytes; want %+v", got, decoder.Err, len(decoder.Buf), want)
		}
	})
}
