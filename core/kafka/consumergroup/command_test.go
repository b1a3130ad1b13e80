package consumergroup

import (
	"errors"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

func TestACommandCarriesTaggedFields(t *testing.T) {
	declared := commandFields
	defer func() { commandFields = declared }()
	// The layout of kindRequest lacks round, so it stands for a new field.
	commandFields = tagged.Of(
		tagged.Value(99, "round", compat.V4, func(c *command) *uint64 { return &c.round }, wire.Uint))

	request := &call.DeleteGroup{GroupRef: call.GroupRef{Group: "g"}}
	data := wire.Encode(&command{kind: kindRequest, request: request, round: 3})
	var got command
	if err := wire.Decode(data, &got); err != nil || got.group != "g" || got.round != 3 || !OwnsEntry(data) {
		t.Errorf("got %+v, %v", got, err)
	}
	if v, err := compat.OfEntry(model.FirstCoordinatorGroup, data); v != compat.V4 || err != nil {
		t.Errorf("the entry needs version %d (%v)", v, err)
	}

	commandFields = declared
	if err := wire.Decode(data, &command{}); !errors.Is(err, wire.ErrNewer) {
		t.Errorf("an unknown tag gave %v", err)
	}
}

// A node must recognize a newer entry before Apply, which can only panic.
func TestTheVersionOfAnEntryCoversItsRequest(t *testing.T) {
	request := call.Encode(nil, &call.DeleteGroup{GroupRef: call.GroupRef{Group: "group"}})
	data := wire.Encode(&command{kind: kindRequest, origin: 1 << 60, at: -1, limits: limits{members: 500, bytes: 1 << 30},
		request: &call.DeleteGroup{GroupRef: call.GroupRef{Group: "group"}}})
	if v, err := compat.OfEntry(model.FirstCoordinatorGroup, data); v != compat.V3 || err != nil {
		t.Errorf("the entry needs version %d (%v)", v, err)
	}
	copy(data[len(data)-len(request):], []byte{compat.TaggedPrefix, byte(compat.Latest() + 1)})
	if _, err := compat.OfEntry(model.FirstCoordinatorGroup, data); !errors.Is(err, wire.ErrNewer) {
		t.Errorf("a request with a field of a later version gave %v", err)
	}
}
