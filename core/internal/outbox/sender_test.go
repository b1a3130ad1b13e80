package outbox

import (
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

// heldAppends is a host whose appends wait for the test's response. Partition N is group N.
type heldAppends struct {
	group.Host
	now     model.Mono
	respond [2]func(call.Response, *model.Error)
}

func (h *heldAppends) Now() model.Mono       { return h.now }
func (h *heldAppends) Catalog() call.Catalog { return twoPartitions{} }

func (h *heldAppends) AskThen(g model.GroupID, _ call.Request, then func(call.Response, *model.Error)) {
	h.respond[g] = then
}

type twoPartitions struct{ call.Catalog }

func (twoPartitions) TopicByID(model.TopicID) (*model.Topic, bool) {
	return &model.Topic{Partitions: []model.GroupID{0, 1}}, true
}

func TestSenderReportsAFullDiskWhileABatchWaitsForIt(t *testing.T) {
	encoded := batch.Encode([]batch.Message{{Payload: []byte("a")}}, batch.Options{})
	state := &State{Epoch: 2, Batches: []call.Outgoing{{Partition: 0, Batch: encoded}, {Partition: 1, Batch: encoded}}}
	h := &heldAppends{}
	s := NewSender(h.now, 7, state, func() {})
	s.Advance(h)

	h.respond[0](nil, model.Reasoned(model.ResourceExhausted, model.ReasonDiskFull, 0, "disk full"))
	h.respond[1](nil, model.Reasoned(model.Unavailable, model.ReasonNoLeader, 0, "no leader"))
	if got := s.Problem(h.now); !strings.HasSuffix(got, "partition 0: disk full") {
		t.Errorf("after another partition's failure, the problem is %q, want the full disk", got)
	}

	h.now = h.now.Add(retryPause)
	s.Advance(h)
	h.respond[1](nil, model.Reasoned(model.Unavailable, model.ReasonNoLeader, 0, "no leader"))
	h.respond[0](nil, model.Reasoned(model.ResourceExhausted, model.ReasonDiskFull, 0, "disk full"))
	h.now = h.now.Add(retryPause)
	s.Advance(h)
	h.respond[0](nil, nil)
	if got := s.Problem(h.now); got != "" {
		t.Errorf("after the space has returned, the problem is %q, want none", got)
	}
	if got := s.Problem(h.now.Add(stalledAfter)); !strings.HasSuffix(got, "partition 1: no leader") {
		t.Errorf("after a stall, the problem is %q, want the failure of the remaining batch", got)
	}
}
