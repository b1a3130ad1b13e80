package compat_test

import (
	"errors"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/wire"
)

func TestTableListsExactlyTheCallKinds(t *testing.T) {
	for kind := range 256 {
		_, decodeErr := call.Decode([]byte{byte(kind)})
		_, tableErr := compat.CallKind.Since(uint32(kind))
		if errors.Is(decodeErr, wire.ErrNewer) != (tableErr != nil) {
			t.Errorf("call kind %d: package call returns %v, the table returns %v", kind, decodeErr, tableErr)
		}
	}
}

// An older release is protected only if it can read neither the packets nor the IDENTITY
// file of a newer cluster version.
func TestEveryVersionHasItsOwnPacketAndIdentityFormat(t *testing.T) {
	for v := compat.V1; v <= compat.Latest(); v++ {
		for _, f := range []compat.Format{compat.Packet, compat.Identity} {
			if since, err := f.Since(f.Number(v)); since != v || err != nil {
				t.Errorf("%s of version %d is that of version %d (%v)", f, v, since, err)
			}
		}
	}
}

func TestUnknownNumbers(t *testing.T) {
	if _, err := compat.MetaSnapshot.Since(200); !errors.Is(err, wire.ErrNewer) {
		t.Errorf("a higher number: %v", err)
	}
	if _, err := compat.MetaSnapshot.Since(1); err == nil || errors.Is(err, wire.ErrNewer) {
		t.Errorf("a lower number: %v", err)
	}
}
