package metrics_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// prefetcher is a member that works through all that it has fetched of one partition before it turns to the next.
type prefetcher struct {
	*rig
	ends, offsets [4]int
	current, upTo int
}

func newPrefetcher(r *rig) *prefetcher {
	must(r.client.UpdateTopic(r.t.Context(), &tapedeckv1.UpdateTopicRequest{Topic: "t", Partitions: new(uint32(4)),
		RetentionTime: durationpb.New(time.Hour)}))
	r.assignment = []byte{0, 0, 0, 0, 0, 1, 0, 1, 't', 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 2, 0, 0, 0, 3}
	r.join()
	return &prefetcher{rig: r}
}

func (c *prefetcher) publishToEach(count int) {
	for p := range c.ends {
		c.publishTo(model.Partition(p), count)
		c.ends[p] += count
	}
}

// work handles up to count messages in ten seconds, and commits the partitions that have changed.
func (c *prefetcher) work(count int) {
	time.Sleep(10 * time.Second)
	commit := &call.CommitOffsets{GroupMemberRef: c.member}
	for range len(c.ends) + 1 {
		if handled := min(count, c.upTo-c.offsets[c.current]); handled > 0 {
			count -= handled
			c.offsets[c.current] += handled
			commit.Offsets = append(commit.Offsets,
				call.GroupOffset{Topic: "t", Partition: model.Partition(c.current), Offset: int64(c.offsets[c.current])})
		}
		if count == 0 {
			break
		}
		c.current = (c.current + 1) % len(c.ends)
		c.upTo = c.ends[c.current]
	}
	c.call(commit)
}

func TestAMemberIsJudgedByAllItsPartitions(t *testing.T) {
	for name, c := range map[string]struct {
		backlog, handled int
		isTooSlow        bool
	}{"too slow": {0, 66, true}, "draining": {900, 130, false}} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(r *rig) {
				member := newPrefetcher(r)
				member.publishToEach(c.backlog + 1)
				for step := range 60 {
					member.publishToEach(25)
					member.work(c.handled)
					if isEarly := step < 30; isEarly && c.isTooSlow {
						continue
					}
					if d := r.diagnose(); d.GetAlarm() != c.isTooSlow {
						r.t.Fatalf("step %d: %v", step, d)
					}
				}
			})
		})
	}
}

// acknowledge handles a message of the subscription t/s.
func (r *rig) acknowledge() {
	pulled := r.call(&call.Pull{Subscription: "t/s", Member: "w", MaxMessages: 1,
		PullSequence: uint64(r.published)}).(*call.PullResult)
	ack := &call.Ack{Subscription: "t/s", Member: "w", Generation: pulled.Generation}
	for _, got := range pulled.Ranges {
		for offset := got.From; offset < got.To; offset++ {
			ack.Offsets = append(ack.Offsets, call.PartitionOffset{Offset: offset})
		}
	}
	r.call(ack)
}

func TestASmallDeficitIsALastingAlarm(t *testing.T) {
	inVirtualTime(t, func(r *rig) {
		must(r.client.CreateSubscription(r.t.Context(), &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "s",
			Mode: tapedeckv1.Mode_MODE_SHARED}))
		r.join()
		for step := range 140 {
			for tick := range 30 { // one message a second is published, and one per 1.2 seconds acknowledged
				if tick%5 == 0 {
					r.publish(1)
				}
				if tick%6 == 1 {
					r.acknowledge()
				}
				time.Sleep(200 * time.Millisecond)
			}
			r.commit(5)
			if step < 125 {
				continue
			}
			r.expect(tooSlow, true, "does not catch up")
			s := must(r.client.GetSubscription(r.t.Context(), &tapedeckv1.GetSubscriptionRequest{Subscription: "t/s"}))
			if d := s.GetDiagnosis(); d.GetCause() != tooSlow {
				r.t.Fatalf("step %d: %v", step, d)
			}
		}
	})
}
