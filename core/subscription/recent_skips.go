package subscription

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/host"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
)

// recentSkips are the messages that an operator has skipped, for the members whose handlers may still run.
// A failover forgets them.
type recentSkips struct {
	messages []heldMessage
	latest   model.Mono
}

// heldMessage is a skipped message with the lease that it had in shared mode, if any.
type heldMessage struct {
	place
	lease lease.Lease
}

const maxRecentSkips = 1000

func (r *recentSkips) add(now model.Mono, held heldMessage) {
	if len(r.messages) == maxRecentSkips {
		r.messages = r.messages[1:]
	}
	r.messages = append(r.messages, held)
	r.latest = now
}

// list returns them until every member has sent a heartbeat or lost its session.
func (r *recentSkips) list(now model.Mono, session time.Duration) (list []call.PartitionOffset) {
	if now > r.latest.Add(2*session) {
		r.messages = nil
	}
	for i := range r.messages {
		list = append(list, call.PartitionOffset{Partition: r.messages[i].partition, Offset: r.messages[i].offset})
	}
	return list
}

// returnAfterSkipped precedes a nack with key order. Its member has dropped the later messages of each key, but the
// nack of a skipped message has no effect, so those would wait for their ack deadline.
func (d *sharedDelivery) returnAfterSkipped(h host.Group, nacked []returned) {
	if !d.st.keyed {
		return
	}
	c := &returnCommand{id: d.st.id, limit: maxFailed}
	for i := range d.ls.skips.messages {
		skipped := &d.ls.skips.messages[i]
		old := skipped.lease
		isNamed := func(r returned) bool {
			return r.delivery == old.Delivery && skipped.place == place{r.partition, r.offset}
		}
		dropsKey := old.State.HasLease() && old.Key != lease.NoKey && !old.Policy.OutlivesSession
		if !dropsKey || !slices.ContainsFunc(nacked, isNamed) {
			continue
		}
		skipped.lease = lease.Lease{} // a delayed copy of the nack must not take a running message
		for l := range d.st.partitions[skipped.partition].leases.Leases() {
			if l.Session == old.Session && l.Key == old.Key && l.From > skipped.offset {
				c.items = append(c.items, returned{skipped.partition, d.st.generation, l.From, l.Delivery})
				break // the key's later leases end with it
			}
		}
	}
	if len(c.items) > 0 {
		d.m.propose(h, c) // if raft drops it, the leases expire
	}
}
