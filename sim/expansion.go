package sim

import (
	"bytes"
	"cmp"
	"errors"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Invariants about what requests expand to.
const (
	invariantStepWork     = "step within budget"
	invariantResponseSize = "response within max_bytes"
	invariantVerified     = "undecodable batch refused"
)

// computeWorkers is small, so that jobs queue.
const computeWorkers = 2

// drawExpansion enables compression in half of the seeds and, independently, a step budget
// of a few messages in half of the seeds.
func drawExpansion(s *stream, o *Options) {
	o.Load.Compressed = pick(s, 0, 0, 1, 100)
	o.Limits.StepBytes = pick(s, 0, 0, 1, 1<<10)
}

// compression returns the codec of a topic's producer, counted from 1.
func (l *LoadOptions) compression(producer int) batch.Compression {
	if producer <= l.Compressed {
		return batch.S2
	}
	return batch.None
}

// compress stands in for the real codecs, which the core only sees as functions and a pure
// package cannot import. A run of zeros or dots becomes that byte and a length.
func compress(dst, raw []byte) []byte {
	for len(raw) > 0 {
		b, n := raw[0], 1
		if dst = append(dst, b); b == 0 || b == '.' {
			for n < min(len(raw), 255) && raw[n] == b {
				n++
			}
			dst = append(dst, byte(n))
		}
		raw = raw[n:]
	}
	return dst
}

// decompress implements batch.Unpack.
func decompress(_ batch.Compression, packed []byte, rawSize int) ([]byte, error) {
	raw := make([]byte, 0, rawSize)
	for i := 0; i < len(packed); i++ {
		b, n := packed[i], byte(1)
		if b == 0 || b == '.' {
			if i++; i == len(packed) {
				return nil, errors.New("a run has no length")
			}
			n = packed[i]
		}
		for range n {
			raw = append(raw, b)
		}
	}
	return raw, nil
}

// unpack is the node's batch.Unpack. Only the compute lane may call it.
func (n *simNode) unpack(c batch.Compression, packed []byte, rawSize int) ([]byte, error) {
	if !n.computing {
		n.w.violate(invariantStepWork, "%s decompresses %d bytes inside a step", n.id, rawSize)
	}
	n.w.probe("batch decompressed by a worker")
	return decompress(c, packed, rawSize)
}

// checkStepWork checks that the last step began nothing after it had used its budget.
func (v *invariants) checkStepWork(n *simNode) {
	if w := n.host.Shard().Work(); w.StepBytes-w.LastBytes >= v.stepBytes {
		v.w.violate(invariantStepWork, "%s handled %d bytes of messages in one step; its budget is %d",
			n.id, w.StepBytes, v.stepBytes)
	}
}

// byteLimit returns the max_bytes that binds a request's response. A repeated pull returns
// what an earlier one was given, so the largest limit that the member has used counts.
func (v *invariants) byteLimit(c call.Client) uint32 {
	const defaultBytes = 1 << 20
	switch c := c.(type) {
	case *call.Fetch:
		return cmp.Or(c.MaxBytes, defaultBytes)
	case *call.Pull:
		member := [2]string{c.Subscription, string(c.Member)}
		v.maxBytes[member] = max(v.maxBytes[member], cmp.Or(c.MaxBytes, defaultBytes))
		return v.maxBytes[member]
	}
	return 0
}

// checkResponseSize checks that the messages of a response, compressed or not, fit into
// max_bytes, unless there is only one.
func (v *invariants) checkResponseSize(c call.Client, result call.ClientResult) {
	var ranges []call.PulledRange
	switch r := result.(type) {
	case *call.FetchResult:
		ranges = []call.PulledRange{{Range: call.Range{From: r.Offset, To: r.Next}, Batches: r.Batches}}
	case *call.PullResult:
		ranges = r.Ranges
	}
	var last *byte
	size, count, left := 0, 0, 0 // a batch counts with its stored size at most
	for _, r := range ranges {
		for _, b := range r.Batches {
			if last != &b[0] {
				last, left = &b[0], len(b)
			}
			for i, end := b.Span(r.From, r.To); i < end; i++ {
				_, n := b.Entry(i)
				cost := min(left, int(n))
				size, count, left = size+cost, count+1, left-cost
			}
		}
	}
	if count > 1 && size > int(v.byteLimit(c)) {
		v.w.violate(invariantResponseSize, "%d messages of %d bytes answer a request for %d", count, size, v.byteLimit(c))
	}
}

// sliceBatches returns copies of the batches that a real node sends for a range.
func sliceBatches(s *batch.Slicer, batches []batch.View, from, to model.Offset) []batch.View {
	run, err := s.Run(batches, from, to)
	if err == nil {
		batches, err = batch.Split(bytes.Clone(run))
	}
	if err != nil {
		panic(err) // the simulator stores only decodable batches
	}
	return batches
}

// startMalformed now and then publishes a batch with a valid checksum and a truncated body.
func (r *run) startMalformed(topic string) {
	c := r.newClient("malformed." + topic)
	v := batch.Encode([]batch.Message{{Payload: []byte(c.name)}}, batch.Options{Compression: batch.S2,
		Pack: func(dst, raw []byte) []byte { return compress(dst, raw[1:]) }})
	check := func(_ call.ClientResult, err *model.Error) {
		if err == nil {
			r.w.violate(invariantVerified, "topic %s acknowledged a batch that no consumer can decode", topic)
		}
	}
	var publish func()
	publish = func() {
		if !r.resting() {
			r.w.call(r.w.nodes[c.other()], c.name, &call.PublishBatch{Topic: topic, Batch: v}, time.Second, check)
			c.later(c.rand.about(10*time.Second), publish)
		}
	}
	publish()
}
