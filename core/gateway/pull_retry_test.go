package gateway

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestGrantOfARecreatedSubscriptionIsNotReadFromTheOldTopic(t *testing.T) {
	f := newFake(t)
	f.request(1, pullOf(0, 0))
	const newGroup = model.FirstPartitionGroup + 1
	f.topics = append(f.topics, &model.Topic{ID: 2, Name: "orders", Partitions: []model.GroupID{newGroup}})
	f.topics[0].Name = "_deleted.1.orders"
	f.subs[0] = &model.Subscription{ID: 2, Topic: 2, TopicName: "orders", Name: "audit", Coordinator: coordinator}
	for range 4 {
		switch a := f.next(); a.req.(type) {
		case *call.Grant:
			f.answer(a, &call.Granted{Member: "m", Generation: model.FirstGeneration(2), Ranges: []call.Range{{}}})
		case *call.Barrier:
			f.answer(a, &call.Done{MapVersion: f.version})
		default:
			if a.group != newGroup {
				t.Fatalf("%T for group %d of the old topic", a.req, a.group)
			}
			return
		}
	}
	t.Fatal("the pull read nothing")
}

// The coordinator accepts a repeated delivery only if it carries each recorded range in one piece.
func TestRepeatedPullSpansManyReads(t *testing.T) {
	const end = 3 * maxPullReads
	f := newFake(t)
	f.request(1, pullOf(3, 0))
	f.grant(true, call.Range{To: end})
	for offset := range model.Offset(end) {
		a := f.next()
		if read, ok := a.req.(*call.Read); !ok || read.MaxBytes != defaultBytes {
			t.Fatalf("got %+v instead of a read at offset %d", a.req, offset)
		}
		f.answer(a, run(offset, offset+1))
	}
	if ranges := f.delivery().Ranges; len(ranges) != 1 || ranges[0].To != end {
		t.Fatalf("delivered %v", ranges)
	}
	if batches := f.result(1).(*call.PullResult).Ranges[0].Batches; len(batches) != end {
		t.Fatalf("the response has %d batches", len(batches))
	}
}

// Only a new round renews the session, so a wait for partitions shortens the wait for messages.
func TestWaitForTheGrantCountsTowardTheRound(t *testing.T) {
	f := newFake(t)
	f.request(1, pullOf(1, 5*time.Second))
	f.pass(100 * time.Millisecond)
	f.grant(false, call.Range{Partition: 0})
	f.answer(f.reads(1)[0], run(0, 0))
	f.pass(899 * time.Millisecond)
	nextCall[*call.WatchGrant](f, "a")
	if len(f.asks) > 0 {
		t.Fatalf("%T is sent during the round", f.asks[0].req)
	}
	f.pass(time.Millisecond)
	f.grant(false)
}
