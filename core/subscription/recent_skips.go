package subscription

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// recentSkips are the messages that an operator has skipped, for the members whose handlers may still run.
// A failover forgets them.
type recentSkips struct {
	messages []state.Place
	revoked  []revokedLease
	latest   model.Mono
}

// revokedLease is a lease that a skip has ended under key order: of a skipped message, or of a later one of its key.
// Its member goes on with these messages until its next heartbeat.
type revokedLease struct {
	partition model.Partition
	lease.Lease
}

func (r *revokedLease) isNamedBy(item state.Returned) bool {
	return r.partition == item.Partition && r.Delivery == item.Delivery && r.From <= item.Offset && item.Offset < r.To
}

const (
	maxRecentSkips   = 1000
	maxRevokedLeases = 10_000
)

func (r *recentSkips) add(now model.Mono, messages []state.Place, revoked []revokedLease) {
	r.messages = append(r.messages, messages...)
	r.messages = r.messages[max(0, len(r.messages)-maxRecentSkips):]
	r.revoked = append(r.revoked, revoked...)
	r.revoked = r.revoked[max(0, len(r.revoked)-maxRevokedLeases):]
	r.latest = now
}

// leasesRevokedWith returns the leases that end when some messages of a partition are skipped.
func leasesRevokedWith(s *state.Subscription, skipped []state.Place) (revoked []revokedLease) {
	if !s.Keyed() || len(skipped) == 0 {
		return nil
	}
	p := skipped[0].Partition
	leases := s.Partition(p).Leases()
	firstOfKey := map[lease.Key]model.Offset{}
	for _, at := range slices.Backward(skipped) {
		l := leases.Find(at.Offset)
		if l.State.HasLease() && l.Key != lease.NoKey && !l.Policy.OutlivesSession {
			firstOfKey[l.Key] = at.Offset
		}
	}
	for l := range leases.All() {
		first, isSkipped := firstOfKey[l.Key]
		if isSkipped && l.To > first && len(revoked) < maxRevokedLeases {
			l.From = max(l.From, first)
			revoked = append(revoked, revokedLease{p, l})
		}
	}
	return revoked
}

// list returns them until every member has sent a heartbeat or lost its session.
func (r *recentSkips) list(now model.Mono, session time.Duration) (list []call.PartitionOffset) {
	if now > r.latest.Add(2*session) {
		r.messages = nil
		r.revoked = nil
	}
	for i := range r.messages {
		list = append(list, call.PartitionOffset{Partition: r.messages[i].Partition, Offset: r.messages[i].Offset})
	}
	return list
}

// returnAfterSkipped precedes a nack with key order. Its member has dropped the later messages of each key, but the
// nack of a revoked lease has no effect, so those that it has received since would wait for their ack deadline.
func (d *sharedDelivery) returnAfterSkipped(h group.Host, nacked []state.Returned) {
	skips := &d.ls.skips
	c := &state.ReturnCommand{ID: d.st.ID(), Limit: state.MaxFailed}
	for _, item := range nacked {
		i := slices.IndexFunc(skips.revoked, func(r revokedLease) bool { return r.isNamedBy(item) })
		if i < 0 {
			continue
		}
		old := skips.revoked[i]
		isOfOldKey := func(l lease.Lease) bool { return l.Session == old.Session && l.Key == old.Key }
		// A delayed copy of the nack must not take a running message.
		skips.revoked = slices.DeleteFunc(skips.revoked, func(r revokedLease) bool {
			return r.partition == old.partition && isOfOldKey(r.Lease)
		})
		leases := d.st.Partition(old.partition).Leases()
		if leases.IsLeased(item.Offset) {
			continue // if that is to the same member, it keeps the later messages of the new delivery
		}
		for l := range leases.All() {
			if isOfOldKey(l) && l.From > item.Offset {
				c.Items = append(c.Items, state.Returned{
					Partition: old.partition, Generation: d.st.Generation(), Offset: l.From, Delivery: l.Delivery,
				})
				break // the key's later leases end with it
			}
		}
	}
	if len(c.Items) > 0 {
		d.m.propose(h, c) // if raft drops it, the leases expire
	}
}
