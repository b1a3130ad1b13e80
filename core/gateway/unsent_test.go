package gateway

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
)

func TestUnsentNackIsOrdinaryAtAReleasedVersion(t *testing.T) {
	f := newFake(t)
	f.request(1, &call.Nack{Subscription: "orders/audit", Member: "m", Generation: 4, Unsent: true,
		Offsets: []call.PartitionOffset{{Offset: 9}}, Deliveries: []uint64{5}})
	if since, err := compat.CallKind.Since(uint32(f.next().req.Kind())); err != nil || since != compat.V1 {
		t.Errorf("the nack needs cluster version %v (%v)", since, err)
	}
}
