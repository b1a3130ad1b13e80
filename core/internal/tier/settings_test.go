package tier

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/wire"
)

func TestSettingsRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.Make[Settings]().Draw(t, "settings")
		want.Owned = append(want.Owned, 1) // an empty list may decode as nil
		var got Settings
		if err := wire.Decode(wire.Encode(&want), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("decoded %+v, %v; want %+v", got, err, want)
		}
	})
}
