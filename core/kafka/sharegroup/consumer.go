package sharegroup

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// Consumer is one member's use of one subscription, at one node.
type Consumer struct {
	member       model.MemberID
	subscription string

	lockDuration  time.Duration
	window        uint32
	mayReject     bool
	allowsRenewal bool
	keyOrdered    bool

	waitsSince model.Wall // see WaitsSince

	held map[model.Partition]leases
	// wasQuick says that its latest acknowledgement ended only records that it had held for less than QuickHold.
	wasQuick bool
}

// QuickHold is the time within which a quick consumer acknowledges its records.
const QuickHold = 2 * time.Second

// NewConsumer returns a consumer that holds nothing. Bind must come before its first pull.
func NewConsumer(kafkaMemberID string) *Consumer {
	return &Consumer{member: memberName(kafkaMemberID), held: map[model.Partition]leases{}}
}

func memberName(kafkaMemberID string) model.MemberID {
	const readableBytes = 40
	return model.MemberID(fmt.Sprintf("kafka-%s-%08x", model.ReadableName(kafkaMemberID, readableBytes),
		uint32(xxhash.Sum64String(kafkaMemberID))))
}

// Bind takes the subscription's current settings.
func (c *Consumer) Bind(b *call.ShareBinding) {
	settings, config := &b.Subscription.Settings, kafka.GroupValues(b.Config.Values)
	c.subscription = b.Subscription.Ref()
	c.lockDuration = cmp.Or(settings.AckDeadline, model.DefaultAckDeadline)
	c.window = config.RecordLocks()
	c.mayReject = settings.MayReject()
	c.allowsRenewal = config.AllowsRenewal()
	c.keyOrdered = settings.KeyOrdered
	c.waitsSince = 0
}

// NoteUnavailable records that a binding, which began at the given time, has failed for a reason that will pass.
func (c *Consumer) NoteUnavailable(began model.Wall) { c.waitsSince = cmp.Or(c.waitsSince, began) }

// WaitsSince returns the time of the first NoteUnavailable since Bind, or 0.
func (c *Consumer) WaitsSince() model.Wall { return c.waitsSince }

// KeepAlive returns the call that renews a member's session in its group's subscription on a topic. Without it, a
// consumer whose handlers have outlasted its locks would look absent.
func KeepAlive(subscription, kafkaMemberID string) *call.ExtendLease {
	return &call.ExtendLease{Subscription: subscription, Member: memberName(kafkaMemberID)}
}

// LockDuration returns how long a record stays acquired.
func (c *Consumer) LockDuration() time.Duration { return c.lockDuration }

// KeyOrdered reports whether the subscription keeps the order of keys.
func (c *Consumer) KeyOrdered() bool { return c.keyOrdered }

// HoldsKeys reports whether the client is working on records whose keys have to wait for it.
func (c *Consumer) HoldsKeys(now model.Mono) bool {
	return c.HoldsKeysOf(slices.Sorted(maps.Keys(c.held)), now)
}

// HoldsKeysOf is HoldsKeys for some partitions.
func (c *Consumer) HoldsKeysOf(partitions []model.Partition, now model.Mono) bool {
	c.forgetExpired(now)
	return c.keyOrdered && c.isWorkingOn(partitions)
}

// IsQuick reports whether the client has been seen to acknowledge records within QuickHold, and holds no older ones.
func (c *Consumer) IsQuick(now model.Mono) bool {
	isOverdue := func(l lease) bool { return !l.isAbandoned && l.isOld(now) }
	for _, held := range c.held { // order: any partition decides
		if slices.ContainsFunc(held, isOverdue) {
			return false
		}
	}
	return c.wasQuick
}

func (c *Consumer) isWorkingOn(partitions []model.Partition) bool {
	return slices.ContainsFunc(partitions, func(p model.Partition) bool { return c.held[p].isInUse() })
}

// Reopen notes that the client has started its session over. Its records stay acquired, but it may have forgotten them.
func (c *Consumer) Reopen() {
	for _, held := range c.held { // order: partitions are independent
		held.abandon()
	}
}

// Pull returns the call that acquires records of some partitions, which must ascend and never change.
func (c *Consumer) Pull(partitions []model.Partition, maxRecords, maxBytes uint32, wait time.Duration) *call.Pull {
	return &call.Pull{
		Subscription: c.subscription,
		Member:       c.member,
		MaxMessages:  maxRecords,
		MaxBytes:     maxBytes,
		Wait:         wait,
		Unpacked:     true,
		Scope:        &call.Scope{Partitions: partitions, Window: c.window},
		Detached:     &call.Detached{Lease: c.lockDuration},
		Consumer:     call.ConsumerShare,
		Prefetches:   c.isWorkingOn(partitions),
		// A member can acknowledge its records in any order, so only one record of a key may be out.
		Buffered: call.Buffered{On: true, OnePerKey: true},
	}
}

// Acquired is one partition's part of a response.
type Acquired struct {
	Partition model.Partition
	// Ranges ascend, and all messages of one have its Attempt. Neighbors differ in that, or have a gap between them.
	Ranges []call.PulledRange
}

// ByPartition returns the parts of the response to a pull.
func ByPartition(result *call.PullResult) (acquired []Acquired) {
	ranges := slices.Clone(result.Ranges)
	slices.SortFunc(ranges, func(a, b call.PulledRange) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.From, b.From))
	})
	for _, r := range ranges {
		if n := len(acquired); n == 0 || acquired[n-1].Partition != r.Partition {
			acquired = append(acquired, Acquired{Partition: r.Partition})
		}
		acquired[len(acquired)-1].add(r)
	}
	return acquired
}

func (a *Acquired) add(r call.PulledRange) {
	r.Attempt = min(max(r.Attempt, 1), math.MaxInt16)
	n := len(a.Ranges)
	if n == 0 || a.Ranges[n-1].To != r.From || a.Ranges[n-1].Attempt != r.Attempt {
		a.Ranges = append(a.Ranges, r)
		return
	}
	last := &a.Ranges[n-1]
	last.To = r.To
	for _, v := range r.Batches {
		if v.Base() >= last.Batches[len(last.Batches)-1].Next() {
			last.Batches = append(slices.Clip(last.Batches), v)
		}
	}
}

// Append appends the acquired records, and no others, as Kafka batches.
func (a *Acquired) Append(dst []byte, encoder *kafka.Encoder) (_ []byte, err error) {
	for _, r := range a.Ranges {
		dst, err = encoder.Append(dst, &call.FetchResult{Batches: r.Batches, Offset: r.From, Next: r.To})
		if err != nil {
			return nil, err
		}
	}
	return dst, nil
}

// Acquire records the leases of a pull's result.
func (c *Consumer) Acquire(result *call.PullResult, now model.Mono) {
	c.forgetExpired(now)
	for _, r := range result.Ranges {
		c.held[r.Partition] = c.held[r.Partition].put(lease{from: r.From, to: r.To, acquiredAt: now,
			generation: result.Generation, delivery: result.Delivery, expires: now.Add(c.lockDuration)})
	}
}

func (c *Consumer) forgetExpired(now model.Mono) {
	for p, held := range c.held { // order: partitions are independent
		c.set(p, slices.DeleteFunc(held, func(l lease) bool { return l.expires <= now }))
	}
}

func (c *Consumer) set(p model.Partition, held leases) {
	if len(held) == 0 {
		delete(c.held, p)
	} else {
		c.held[p] = held
	}
}

// Runs returns the number of ranges that the consumer remembers, on which its memory depends.
func (c *Consumer) Runs() (n int) {
	for _, held := range c.held { // order: it is a sum
		n += len(held)
	}
	return n
}

// Withdraw returns the call that gives back the records of a pull that are not acquired, without using an attempt.
func Withdraw(pull *call.Pull, result *call.PullResult) *call.Nack {
	nack := &call.Nack{Subscription: pull.Subscription, Member: pull.Member, Generation: result.Generation, Unsent: true}
	for _, r := range result.Ranges {
		l := lease{from: r.From, to: r.To, delivery: result.Delivery}
		nack.Offsets, nack.Deliveries = l.appendTo(nack.Offsets, nack.Deliveries, r.Partition)
	}
	return nack
}

// End is why a session ends.
type End int

// The client goes on handling its records after all ends but the first.
const (
	ClientLeft     End = iota // it has closed the session or its connection
	NodeStopped               // the node is shutting down
	RequestRefused            // the node has closed the connection
)

// Close forgets all records, and returns the calls that release them. As in Kafka, that uses an attempt, unless the
// node stops.
func (c *Consumer) Close(now model.Mono, end End) (nacks []*call.Nack) {
	c.forgetExpired(now)
	// Another consumer would finish a released record and the next ones of its key, while this one is still handling it.
	// The locks must therefore last as long as the client was told.
	if c.keyOrdered && end != ClientLeft {
		clear(c.held)
	}
	for _, p := range slices.Sorted(maps.Keys(c.held)) {
		for _, l := range c.held[p] {
			at := slices.IndexFunc(nacks, func(n *call.Nack) bool { return n.Generation == l.generation })
			if at < 0 {
				at = len(nacks)
				nacks = append(nacks, &call.Nack{Subscription: c.subscription, Member: c.member, Generation: l.generation,
					Unsent: end == NodeStopped, MemberLost: end != NodeStopped})
			}
			nack := nacks[at]
			nack.Offsets, nack.Deliveries = l.appendTo(nack.Offsets, nack.Deliveries, p)
		}
	}
	clear(c.held)
	return nacks
}
