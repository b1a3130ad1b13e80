package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/sim/internal/refmodel"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// This file records the appends that no client makes: dead letters, releases and redrives.

// observeCopies reads the entries that a partition has newly applied.
func (r *recorder) observeCopies(n *world.Node, g model.GroupID, applied uint64) {
	replica, from := n.Host.Shard().Replica(g), r.scanned[g]+1
	r.scanned[g] = applied
	t, ok := n.Host.Shard().Catalog().TopicByID(replica.Group().Topic)
	for i := from; ok && !t.IsHidden() && i <= applied; i++ {
		_, data, _ := replica.Entry(i)
		v, err := batch.ParseHeader(data)
		if err != nil || v.Producer() < world.FirstOutboxProducer && t.Name != refmodel.DeadLetterTopic {
			continue
		}
		messages, err := v.Clone().Messages(world.Decompress)
		r.require(err == nil, "a batch of the broker: %v", err)
		if t.Name == refmodel.DeadLetterTopic {
			r.letters = slices.Concat(r.letters[:v.Base()], messages)
			continue
		}
		at := refmodel.Window{From: time.Duration(v.AppendTime() - r.history.Epoch), To: r.Loop.Now}
		r.history.Copies = append(r.history.Copies, refmodel.Copy{Window: at, Topic: t.Name,
			Partition: replica.Group().Partition, Base: v.Base(), Messages: messages})
	}
}

// lettersFor returns the messages of the dead-letter topic, if the model needs them for a request.
func (r *recorder) lettersFor(q call.Client) []batch.Message {
	switch unwrapCaller(q).(type) {
	case *call.Redrive, *call.GetRedrive, *call.DismissDeadLetters:
	case *call.Admin:
		if _, isDeletion := unwrapAdmin(q).(*call.DeleteTopic); !isDeletion {
			return nil
		}
	default:
		return nil
	}
	r.observe()
	var end model.Offset
	for _, n := range r.Nodes {
		s := n.Host.Shard()
		if t, ok := s.Catalog().Topic(refmodel.DeadLetterTopic); ok && s.Replica(t.Partitions[0]) != nil {
			end = max(end, s.Replica(t.Partitions[0]).Machine().(*partition.Machine).Next())
		}
	}
	return r.letters[:end]
}

func (r *recorder) observeSchedule(result call.ClientResult) {
	if s, ok := result.(*call.ScheduleResult); ok && !s.Duplicate {
		for _, at := range s.Times {
			if due := time.Duration(at - r.history.Epoch); due < r.Loop.Now+refmodel.MaxNearDelay {
				r.dueBy = max(r.dueBy, due)
			}
		}
	}
}

// awaitRelease lets the near messages come due, while some are canceled and nodes fail.
func (r *recorder) awaitRelease() {
	if r.dueBy == 0 {
		return
	}
	for r.coin() && r.uncertain == nil {
		r.run(r.rand.Between(0, time.Second/5), nil)
		r.send(r.generator.ListOrCancel())
	}
	if r.rand.IntN(6) == 0 {
		r.run(max(0, r.dueBy-r.Loop.Now)+r.rand.Between(0, 8*time.Millisecond), nil)
		r.disturb()
		r.run(time.Second, nil)
	}
	r.run(max(0, r.dueBy-r.Loop.Now)+refmodel.ReleaseTime, nil)
	r.dueBy = 0
}
