package workload

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/clientlib"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// The invariants of share groups.
const (
	shareAcquiresOnly  = "a share fetch acquires only what it asks for"
	shareOneHolder     = "a locked record has one holder"
	shareAcceptIsFinal = "a confirmed accept is final"
	shareCounts        = "delivery counts are exact"
	shareMembership    = "a share group has its running members"
	shareConfigured    = "a share group's subscription follows its configuration"
	shareDiagnosed     = "discards are counted and diagnosed"

	probeShareAccepted = "share accept confirmed"
)

// shareDelivery is one delivery of a record to a share session.
type shareDelivery struct {
	clientlib.Message

	lockedUntil time.Duration // at least; 0 once its consumer may have ended the lock
	verdict     sharegroup.AckType
	isAccepted  bool // and confirmed
	wasUnsent   bool // a gap or a withdrawal was confirmed
}

func (d *shareDelivery) end() { d.lockedUntil = 0 }

// shareChecker compares deliveries of one generation, because a seek begins another. Deliveries are numbered in the
// order of their leases, so the checks do not depend on when responses arrive.
type shareChecker struct {
	group     *shareLoad
	records   map[call.PartitionOffset][]*shareDelivery
	order     []call.PartitionOffset // the keys of records
	locked    []*shareDelivery
	received  map[uint64]bool // by delivery
	accepted  int
	discarded uint64 // the highest count that was described
}

func newShareChecker(g *shareLoad) shareChecker {
	return shareChecker{group: g, records: map[call.PartitionOffset][]*shareDelivery{}, received: map[uint64]bool{}}
}

// violate ignores a group that is being deleted. Its members may have created another subscription.
func (c *shareChecker) violate(invariant, format string, args ...any) {
	if !c.group.deleting {
		c.group.run.World.Violate(invariant, format, args...)
	}
}

// hideAttempts removes the delivery counts that the history cannot judge. It knows only the lowest of the limits that
// a group sets. checkDeliveryCounts still bounds those counts from above.
func (c *shareChecker) hideAttempts(pull *checker.Pull) {
	g := c.group
	for i := range pull.Messages {
		m := &pull.Messages[i]
		if exceedsLowestLimit := g.reconfigures && m.Attempt > g.attempts; exceedsLowestLimit {
			m.Attempt = 0
		}
	}
}

// lockFrom returns until when a lock must last that began at a time or later. Clocks differ by less than a tenth.
func lockFrom(start, lock time.Duration) time.Duration { return start + lock*9/10 }

// receive checks a pull's result, and returns its records as the listener's response would list them.
func (c *shareChecker) receive(q *call.Pull, result *call.PullResult, began time.Duration) (records []*shareDelivery) {
	for _, acquired := range sharegroup.ByPartition(result) {
		if !q.Scope.Has(acquired.Partition) {
			c.violate(shareAcquiresOnly, "a pull of %v returned partition %d", q.Scope.Partitions, acquired.Partition)
		}
	}
	for _, m := range clientlib.ShareRecords(result, c.group.kind == config.ShareKeyOrdered) {
		records = append(records, &shareDelivery{Message: m})
	}
	offsets := 0
	for _, r := range result.Ranges {
		offsets += int(r.To - r.From)
	}
	if len(records) != offsets { // a client would report the others as gaps
		c.violate(shareAcquiresOnly, "%d acquired offsets have %d records", offsets, len(records))
	}
	if len(records) > int(q.MaxMessages) {
		c.violate(shareAcquiresOnly, "a pull of %d records returned %d", q.MaxMessages, len(records))
	}
	now := c.group.run.World.Loop.Now
	c.locked = slices.DeleteFunc(c.locked, func(d *shareDelivery) bool { return d.lockedUntil <= now })
	for _, d := range records {
		d.lockedUntil = lockFrom(began, q.Detached.Lease)
		c.checkHolders(d)
		if c.records[d.At] == nil {
			c.order = append(c.order, d.At)
		}
		c.records[d.At], c.locked = append(c.records[d.At], d), append(c.locked, d)
		c.received[d.Delivery] = true
		c.checkAccepts(d.At)
	}
	return records
}

func (c *shareChecker) checkHolders(d *shareDelivery) {
	for _, other := range c.locked {
		if other.Generation != d.Generation || other.Delivery > d.Delivery || other.At.Partition != d.At.Partition {
			continue
		}
		if other.At == d.At || (d.Key != 0 && other.Key == d.Key && !c.mayHaveLateAck(other)) {
			c.violate(shareOneHolder, "delivery %d has %d@%d while delivery %d holds offset %d", d.Delivery,
				d.At.Partition, d.At.Offset, other.Delivery, other.At.Offset)
		}
	}
}

// mayHaveLateAck reports whether a native worker that once had a held record can have acked it without a delivery ID.
func (c *shareChecker) mayHaveLateAck(held *shareDelivery) bool {
	r := c.group.run
	wasUnguarded := r.unguarded[message{c.group.sub.Ref(), held.At.Partition, held.At.Offset}]
	return r.World.Excused(world.MemberWithoutHandover, wasUnguarded)
}

// confirm takes a record's successful acknowledgement.
func (c *shareChecker) confirm(d *shareDelivery, sent, lock time.Duration) {
	switch d.verdict {
	case sharegroup.Accept:
		c.group.run.probe(probeShareAccepted)
		d.isAccepted = true
		c.accepted++
		c.checkAccepts(d.At)
	case sharegroup.Gap:
		d.wasUnsent = true
	case sharegroup.Renew:
		if c.group.run.World.Loop.Now < d.lockedUntil { // so it is still listed in locked
			d.lockedUntil = max(d.lockedUntil, lockFrom(sent, lock))
		}
	}
}

func (c *shareChecker) checkAccepts(at call.PartitionOffset) {
	for _, a := range c.records[at] {
		for _, b := range c.records[at] {
			if a.isAccepted && b.Generation == a.Generation && b.Delivery > a.Delivery {
				c.violate(shareAcceptIsFinal, "%d@%d has delivery %d after the confirmed accept of delivery %d",
					at.Partition, at.Offset, b.Delivery, a.Delivery)
			}
		}
	}
}

// checkDeliveryCounts requires that a count rises by at most one for each delivery that was not a gap. That includes
// the deliveries that no share session has received. The history checks the lower bound.
func (c *shareChecker) checkDeliveryCounts() {
	for _, at := range c.order {
		deliveries := c.records[at]
		slices.SortFunc(deliveries, func(a, b *shareDelivery) int { return cmp.Compare(a.Delivery, b.Delivery) })
		previous := &shareDelivery{}
		for _, d := range deliveries {
			most := previous.Attempt + 1
			if previous.wasUnsent {
				most--
			}
			for number := previous.Delivery + 1; number < d.Delivery && most < d.Attempt; number++ {
				if !c.received[number] {
					most++
				}
			}
			// A seek can keep or reset the count.
			if d.Attempt > max(most, 1) {
				c.violate(shareCounts, "%d@%d has count %d in delivery %d, after count %d in delivery %d (a gap: %t)",
					at.Partition, at.Offset, d.Attempt, d.Delivery, previous.Attempt, previous.Delivery, previous.wasUnsent)
			}
			previous = d
		}
	}
}

// checkBinding compares a subscription with the configuration in the same catalog.
func (c *shareChecker) checkBinding(b *call.ShareBinding) {
	g, got := c.group, b.Subscription.Settings
	if got.ShareGroup != g.ref.Group || (got.Automatic == model.On) != g.isAutomatic() {
		c.violate(shareConfigured, "group %s is bound to %+v", g.ref.Group, got)
	}
	want := b.Config.Share.Settings(g.ref.Group)
	isEqual := got.AckDeadline == want.AckDeadline && got.MaxAttempts == want.MaxAttempts &&
		got.DeadLetterTopic == want.DeadLetterTopic
	if g.isAutomatic() && !isEqual {
		c.violate(shareConfigured, "the subscription has %+v, but the group has %+v", got, b.Config.Share)
	}
}

// checkDescription takes the count of discards that was known before the request.
func (c *shareChecker) checkDescription(d *call.GetSubscriptionResult, least uint64) {
	if !d.Description.Health.Known() {
		return
	}
	w, count, found := c.group.run.World, d.Description.Health.Discards.Count, diagnosis.Of(d)
	isDropping := count > 0 && d.Subscription.Settings.DeadLetterTopic == ""
	isRecent := w.Loop.Now < call.LongWindow/2 && !w.UnsupportedClocks
	switch {
	case count < least:
		c.violate(shareDiagnosed, "the count of discards fell from %d to %d", least, count)
	case count > 0 && c.group.kind != config.ShareDiscards:
		c.violate(shareDiagnosed, "a subscription that must keep its messages has dropped %d", count)
	case found.Cause == diagnosis.Discarding && !isDropping, isDropping && isRecent && !found.Alarm:
		c.violate(shareDiagnosed, "after %d discards, the diagnosis is %s: %s", count, found.Cause, found.Summary)
	case count > 0:
		w.Probe("share record discarded")
	}
	c.discarded = max(c.discarded, count)
}
