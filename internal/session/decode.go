package session

import (
	"cmp"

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
