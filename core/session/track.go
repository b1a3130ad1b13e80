package session

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// decodedPull is a pull's response with the messages of each range.
type decodedPull struct {
	*call.PullResult
	all    []Delivery
	ranges [][]Delivery // parts of all
	bytes  int          // of all
	err    *model.Error
}

// Decode does the costly part of Done in advance, and returns the result to pass to Done. Unlike the
// other methods it may be called concurrently, so that a driver need not hold its lock meanwhile.
func (c *Consumer) Decode(result call.ClientResult) call.ClientResult {
	r, ok := result.(*call.PullResult)
	if !ok || r == nil {
		return result
	}
	count := 0
	for _, x := range r.Ranges {
		for _, v := range x.Batches {
			first, end := v.Span(x.From, cmp.Or(x.To, v.Next()))
			count += end - first
		}
	}
	d := &decodedPull{PullResult: r, all: make([]Delivery, 0, count), ranges: make([][]Delivery, len(r.Ranges))}
	var messages []batch.Message
	for i := range r.Ranges {
		x, first := &r.Ranges[i], len(d.all)
		for _, v := range x.Batches {
			var err error
			if messages, err = v.MessagesInto(messages, c.cfg.Unpack); err != nil {
				d.err = model.Errorf(model.DataLoss, "partition %d, batch at offset %d: %v", x.Partition, v.Base(), err)
				return d
			}
			d.appendBatch(x, v, messages)
		}
		d.ranges[i] = d.all[first:]
	}
	return d
}

// receive takes a pull's messages in. It changes nothing when one of them
// cannot be read, or when the same pull is to be made again: it brings what is
// left of the same ranges.
func (c *Consumer) receive(now model.Mono, decoded *decodedPull) (again bool, err *model.Error) {
	r, ranges := decoded.PullResult, decoded.ranges
	if decoded.err != nil {
		return false, decoded.err
	}
	if c.crossed(ranges) {
		return true, nil
	}
	c.pulledBytes = decoded.bytes
	c.noteMessageSizes(decoded)
	c.limitBatches(decoded.all)
	if c.cfg.Shared {
		c.displace(r.Delivery, ranges)
		for _, ds := range ranges {
			c.arriveShared(now, r, ds)
		}
	} else {
		c.receiveOrdered(decoded)
	}
	// What was skipped is told until the next pull confirms it: an answer is
	// received once per sequence, so it is noted once.
	c.skipped = append(c.skipped, r.Skipped...)
	return false, nil
}

// appendBatch adds the messages of a batch that lie in a range.
func (p *decodedPull) appendBatch(r *call.PulledRange, v batch.View, messages []batch.Message) {
	base, appended := v.Base(), v.AppendTime()
	first, end := v.Span(r.From, cmp.Or(r.To, v.Next()))
	before := len(p.all)
	p.all = p.all[:before+end-first] // Decode has counted them
	for i := first; i < end; i++ {
		// A composite literal would be built on the stack and copied.
		d := &p.all[before+i-first]
		d.Partition = r.Partition
		d.Offset = base + model.Offset(i)
		d.Message = messages[i]
		d.AppendTime = appended
		d.Generation = p.Generation
		d.Attempt = 1
		if d.Offset == r.From {
			d.Attempt = max(r.Attempt, 1)
		}
		p.bytes += d.Message.Size()
	}
}

// findTrack returns nil for a partition that has delivered nothing.
func (c *Consumer) findTrack(n model.Partition) *track {
	if c.lastTrack == nil || c.lastTrack.partition != n {
		c.lastTrack = c.tracks[n]
	}
	return c.lastTrack
}

func (c *Consumer) track(n model.Partition) *track {
	t := c.tracks[n]
	if t == nil {
		t = &track{partition: n}
		c.tracks[n] = t
		at, _ := slices.BinarySearchFunc(c.order, n, func(t *track, n model.Partition) int {
			return int(t.partition) - int(n)
		})
		c.order = slices.Insert(c.order, at, t)
	}
	return t
}

// open finds a delivery among what is handed out and not processed; below 0: it
// was taken before a seek, before the partition went to another, or before a nack
// of an earlier one, and counts no more.
func (t *track) open(d *Delivery) int {
	i, ok := 0, len(t.handed) > 0 && t.handed[0].offset == d.Offset
	if !ok {
		i, ok = slices.BinarySearchFunc(t.handed, d.Offset, func(h handed, o model.Offset) int {
			return cmp.Compare(h.offset, o)
		})
	}
	if !ok || !t.handed[i].isOpen(d) {
		return -1
	}
	return i
}

// acking is one partition's share of the ack under way.
type acking struct {
	track      *track
	upTo       model.Offset
	generation model.Generation
}

// sendAck acks what is ackable of one generation, the oldest: an ack carries
// the generation of the pull that delivered, and has room for one. The rest
// follows when this one is answered.
func (c *Consumer) sendAck(now model.Mono) Send {
	if c.cfg.Shared {
		c.ack.id = c.nextID()
		c.renewed(now)
		c.unacked, c.ackDue = 0, model.Never
		return c.send(c.ack.id, c.cfg.TryTimeout, c.sendSharedAck())
	}
	var generation model.Generation
	for _, t := range c.order {
		if t.ackable && (generation == 0 || t.generated < generation) {
			generation = t.generated
		}
	}
	r := &call.Ack{Subscription: c.cfg.Subscription, Member: c.member, Generation: generation}
	c.acking, c.ackMore = c.acking[:0], false
	for _, t := range c.order {
		switch {
		case !t.ackable:
		case t.generated != generation:
			c.ackMore = true
		default:
			r.UpTo = append(r.UpTo, call.PartitionOffset{Partition: t.partition, Offset: t.upTo})
			c.acking = append(c.acking, acking{t, t.upTo, generation})
		}
	}
	c.ack.id = c.nextID()
	c.renewed(now)
	c.unacked, c.ackDue = 0, model.Never
	return c.send(c.ack.id, c.cfg.TryTimeout, r)
}

// acked handles an ack's answer, partition by partition.
func (c *Consumer) acked(now model.Mono, result call.ClientResult, err *model.Error) {
	r, ok := result.(*call.AckCallResult)
	if err == nil && !ok {
		err = answered(nil)
	}
	if c.cfg.Shared {
		c.ackedShared(now, r, err)
		return
	}
	again, why := false, err
	for i := range c.acking {
		a := &c.acking[i]
		bad := err
		if bad == nil {
			bad = partitionResult(r, a.track.partition)
		}
		if c.ackedOne(a, bad) {
			again, why = true, bad
		} else {
			c.resolveWatches(a, bad)
		}
	}
	if again {
		c.ack.failed(now, &c.backoff, why)
	} else {
		c.ack.succeeded()
	}
	if again || c.ackMore {
		c.ackDue = min(c.ackDue, now)
	}
	c.cancelEmptyAck()
}

// cancelEmptyAck follows a change that may have left nothing to ack in ordered mode.
func (c *Consumer) cancelEmptyAck() {
	if !slices.ContainsFunc(c.order, func(t *track) bool { return t.ackable }) {
		c.ackDue = model.Never
	}
}

func partitionResult(r *call.AckCallResult, n model.Partition) *model.Error {
	at := slices.IndexFunc(r.Results, func(x call.AckResult) bool { return x.Partition == n })
	if at < 0 {
		return answered(nil)
	}
	return r.Results[at].Err
}

// ackedOne notes one partition's result and says whether to ack it again.
func (c *Consumer) ackedOne(a *acking, err *model.Error) (again bool) {
	t := a.track
	switch {
	case err == nil || c.givesUpAck():
	case judge(err) != final:
		return true
	case err.Reason == model.ReasonFenced:
		c.fenceTrack(t, a.generation+1)
		c.ackFenced(t.partition, a.generation)
	default:
		// Without a fence, the coordinator continues behind what it has delivered.
		c.resetTrack(t)
		c.restart = true
	}
	if t.upTo == a.upTo && t.generated == a.generation {
		t.ackable = false
	}
	return false
}
