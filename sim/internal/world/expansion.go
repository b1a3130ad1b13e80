package world

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// Invariants about what requests expand to.
const (
	invariantStepWork     = "step within budget"
	invariantResponseSize = "response within max_bytes"
	InvariantVerified     = "undecodable batch refused"
)

// computeWorkers is small, so that jobs queue.
const computeWorkers = 2

// Compress stands in for the real codecs, which the core only sees as functions and a pure
// package cannot import. A run of zeros or dots becomes that byte and a length.
func Compress(dst, raw []byte) []byte {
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

// Decompress implements batch.Unpack.
func Decompress(c batch.Compression, packed []byte, rawSize int) ([]byte, error) {
	if c == batch.Kafka {
		return kafka.Unpack(packed, rawSize, DecompressKafka)
	}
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

// DecompressKafka implements kafka.Decompress. Compress stands in for each of Kafka's codecs too.
func DecompressKafka(_ kafka.Compression, compressed []byte) ([]byte, *kafka.Error) {
	raw, err := Decompress(batch.S2, compressed, 0)
	if err != nil {
		return nil, kafka.Errorf(kafka.InvalidRecord, "%v", err)
	}
	return raw, nil
}

// unpack is the node's batch.Unpack. Only the compute lane may call it.
func (n *Node) unpack(c batch.Compression, packed []byte, rawSize int) ([]byte, error) {
	if !n.computing {
		n.World.Violate(invariantStepWork, "%s decompresses %d bytes inside a step", n.ID, rawSize)
	}
	n.World.Probe("batch decompressed by a worker")
	return Decompress(c, packed, rawSize)
}

// pack is the node's core.Config.Pack. Only the compute lane may call it.
func (n *Node) pack(dst, raw []byte) []byte {
	if !n.computing {
		n.World.Violate(invariantStepWork, "%s compresses %d bytes inside a step", n.ID, len(raw))
	}
	return Compress(dst, raw)
}

// checkStepWork checks that the last step began nothing after it had used its budget.
func (v *Invariants) checkStepWork(n *Node) {
	if w := n.Host.Shard().Work(); w.StepBytes-w.LastBytes >= v.stepBytes {
		v.w.Violate(invariantStepWork, "%s handled %d bytes of messages in one step; its budget is %d",
			n.ID, w.StepBytes, v.stepBytes)
	}
}

// byteLimit returns the max_bytes that binds a request's response. A repeated pull returns
// what an earlier one was given, so the largest limit that the member has used counts.
func (v *Invariants) byteLimit(c call.Client) uint32 {
	const defaultBytes = 1 << 20
	switch c := c.(type) {
	case *call.Authenticated:
		return v.byteLimit(c.Call)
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
// max_bytes, unless there is only one, or only one batch that a Kafka consumer gets as it was produced.
func (v *Invariants) checkResponseSize(c call.Client, result call.ClientResult) {
	keepsKafka, isKafkaConsumer := readsKafkaBatches(c)
	var last *byte
	size, count, left := 0, 0, 0 // a batch counts with its stored size at most
	for _, r := range rangesOf(result) {
		for _, b := range r.Batches {
			if last != &b[0] {
				last, left = &b[0], len(b)
			}
			isWhole := r.From <= b.Base() && b.Next() <= r.To
			switch {
			case b.Compression() != batch.Kafka:
			case isKafkaConsumer && isWhole:
				size, count = size+len(b.Body()), count+1
				continue
			case !keepsKafka:
				left = b.ExpandedSize()
			}
			for i, end := b.Span(r.From, r.To); i < end; i++ {
				_, n := b.Entry(i)
				cost := min(left, int(n))
				size, count, left = size+cost, count+1, left-cost
			}
		}
	}
	if count > 1 && size > int(v.byteLimit(c)) {
		v.w.Violate(invariantResponseSize, "%d messages of %d bytes answer a request for %d", count, size, v.byteLimit(c))
	}
}

// readsKafkaBatches reports whether a request asks for batch.Kafka, and whether it is a Kafka consumer's.
func readsKafkaBatches(c call.Client) (asks, isKafkaConsumer bool) {
	switch c := c.(type) {
	case *call.Authenticated:
		return readsKafkaBatches(c.Call)
	case *call.Fetch:
		return c.KafkaBatches, c.KafkaBatches && c.Unpacked
	case *call.Pull:
		return c.KafkaBatches, false
	}
	return false, false
}

func rangesOf(result call.ClientResult) []call.PulledRange {
	switch r := result.(type) {
	case *call.FetchResult:
		return []call.PulledRange{{Range: call.Range{From: r.Offset, To: r.Next}, Batches: r.Batches}}
	case *call.PullResult:
		return r.Ranges
	}
	return nil
}

// checkSentBytes checks a response as it goes out. The history shows only the delivered ranges, so
// the batches must hold nothing else: a filter may exclude the rest, and quotas do not count it.
func (w *World) checkSentBytes(result call.ClientResult) {
	for _, r := range rangesOf(result) {
		for _, b := range r.Batches {
			if b.Base() < r.From || b.Next() > r.To {
				w.Violate("responses hold only delivered messages", "offsets [%d, %d) are sent to deliver [%d, %d)",
					b.Base(), b.Next(), r.From, r.To)
			}
		}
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

// sliceInParts is sliceBatches as the server does it for a pull. The parts must follow each other without a gap.
func sliceInParts(s *batch.Slicer, batches []batch.View, from, to model.Offset) []batch.View {
	var joined []byte
	next := from
	err := s.Runs(batches, from, to, func(partFrom, partTo model.Offset, run []byte) {
		if partFrom != next || partTo > to {
			panic(fmt.Sprintf("the part [%d, %d) is not the start of [%d, %d)", partFrom, partTo, next, to))
		}
		next = partTo
		joined = append(joined, run...)
	})
	if err == nil {
		batches, err = batch.Split(joined)
	}
	if err != nil {
		panic(err)
	}
	return batches
}
