package call

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/wire"
)

// setFields replaces the tagged fields of a type until the test ends.
func setFields[T any](t *testing.T, fields ...tagged.Field[any]) {
	r := rowOf[T](nil)
	old := r.fields
	r.fields = tagged.Of(fields...)
	t.Cleanup(func() { r.fields = old })
}

func TestACallCarriesTaggedFields(t *testing.T) {
	plain := Encode(nil, &Read{Offset: 7, MaxMessages: 2})
	// Unjoined stands for a new field, because the released layout lacks it.
	setFields[Read](t, tagged.Value(9, "joining", compat.V4, from(func(r *Read) *bool { return &r.Unjoined }),
		(*wire.Codec).Bool))
	if got := Encode(nil, &Read{Offset: 7, MaxMessages: 2}); !bytes.Equal(got, plain) {
		t.Errorf("without the field, the bytes changed from %x to %x", plain, got)
	}

	read := &Read{Offset: 7, MaxMessages: 2, Unjoined: true}
	var encoded [][]byte
	for _, req := range []Request{read, &WithOptions{Request: read}} {
		data := Encode(nil, req)
		encoded = append(encoded, data)
		if got, err := Decode(data); err != nil || !reflect.DeepEqual(got, req) {
			t.Errorf("%+v became %+v: %v", req, got, err)
		}
		if v, err := compat.OfCall(data); v != compat.V4 || err != nil {
			t.Errorf("%T needs version %d (%v)", req, v, err)
		}
		if got := PropertiesOf(req).Feature(); got != (compat.Feature{Name: "joining", Since: compat.V4}) {
			t.Errorf("%T has the gate %+v", req, got)
		}
		for n := range len(data) {
			if _, err := Decode(data[:n:n]); err == nil {
				t.Errorf("%T was accepted with %d of %d bytes", req, n, len(data))
			}
		}
	}

	setFields[Read](t) // a release that does not know the tag
	for _, data := range encoded {
		if got, err := Decode(data); !errors.Is(err, wire.ErrNewer) {
			t.Errorf("an unknown tag gave %+v, %v", got, err)
		}
	}
}
