package gateway

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// withoutPartitions moves to a catalog version that lacks the topic.
func (f *fake) withoutPartitions(version uint64) {
	f.version, f.topics, f.subs, f.groups = version, nil, nil, f.groups[:2]
	f.g.CatalogChanged()
	f.pass(retryPause)
}

func publishOne() *call.Publish {
	return &call.Publish{Topic: "orders", HasPartition: true, Messages: []batch.Message{{Payload: []byte("x")}}}
}

func TestCallsToADeletedTopicEndWithNotFound(t *testing.T) {
	for name, c := range map[string]struct {
		call   call.Client
		leader bool
	}{
		"a fetch at a silent leader": {&call.Fetch{Topic: "orders"}, true},
		"a fetch between attempts":   {&call.Fetch{Topic: "orders"}, false},
		"a publish between attempts": {publishOne(), false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFake(t)
			f.leaders[model.FirstPartitionGroup] = "b"
			f.request(1, c.call)
			if a := f.next(); !c.leader {
				f.refuse(a, notLeader(""))
			}
			f.withoutPartitions(f.version + 1)
			if err := f.refused(1, ""); err.Code != model.NotFound {
				t.Errorf("got %v", err)
			}
			f.idle()
		})
	}
}

func TestAPublishInFlightKeepsItsOutcomeWhenTheTopicIsDeleted(t *testing.T) {
	f := newFake(t)
	f.leaders[model.FirstPartitionGroup] = "b"
	f.request(1, publishOne())
	f.request(2, publishOne())
	f.withoutPartitions(f.version + 1)
	f.answer(f.next(), &call.Appended{})
	f.result(1)
	f.pass(f.g.cfg.TryTimeout)
	_ = f.refused(2, model.ReasonUnknownOutcome)
	f.idle()
}

func TestAnOlderCatalogDeletesNoTopic(t *testing.T) {
	f := newFake(t)
	f.leaders[model.FirstPartitionGroup] = "b"
	f.request(1, &call.Fetch{Topic: "orders"})
	f.withoutPartitions(0) // the metadata replica is being rebuilt
	f.answer(f.next(), &call.ReadResult{})
	f.result(1)
}
