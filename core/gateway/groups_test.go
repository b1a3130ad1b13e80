package gateway

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
)

func TestAGroupRequestNamesItsPrincipalFromVersion4(t *testing.T) {
	for version, want := range map[compat.Version]string{compat.V3: "", compat.V4: "root"} {
		f := newFake(t)
		f.cluster = version
		sync := &call.SyncGroup{}
		sync.Group = "g"
		f.request(1, &call.Authenticated{Caller: auth.Caller{Principal: "root", Builtin: auth.Admin}, Call: sync})

		encoded := call.Encode(nil, f.next().req)
		if needed, err := compat.OfCall(encoded); err != nil || needed != version {
			t.Errorf("at version %d the request needs version %d, error %v", version, needed, err)
		}
		sent, err := call.Decode(encoded)
		if err != nil || sent.(*call.SyncGroup).Principal != want {
			t.Errorf("at version %d the coordinator gets %+v, error %v", version, sent, err)
		}
	}
}
