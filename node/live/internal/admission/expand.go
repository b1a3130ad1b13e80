package admission

import (
	"context"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// Building a response takes a slot if it expands stored batches by more than
// freeExpansion bytes. Small and large responses have separate slots, so that small ones
// never wait behind large ones. The slots bound memory and CPU for the whole process.
const (
	freeExpansion  = 64 << 10
	smallExpansion = 4 << 20
	// decodedMessageBytes is the memory of a decoded message, without its key and payload.
	decodedMessageBytes = 256
)

var (
	smallSlots = make(chan struct{}, 2*engine.ComputeWorkers)
	largeSlots = make(chan struct{}, max(1, engine.ComputeWorkers/8))
)

// TakeTurn calls run in a slot for large responses. Oversized work of every kind takes these turns, so that its
// memory does not add up. run must only compute.
func TakeTurn(run func()) {
	largeSlots <- struct{}{}
	defer func() { <-largeSlots }()
	run()
}

// MessageLimit reduces the max_messages of a pull or fetch. A decoded message takes far more memory than an empty
// one counts toward max_bytes.
func (c *Control) MessageLimit(form Form, maxMessages uint32) uint32 {
	if form != Decoded {
		return maxMessages
	}
	return min(maxMessages, uint32(c.Budgets.ResponseBytes/2/decodedMessageBytes))
}

// Form is how a response holds its messages.
type Form uint8

// Forms.
const (
	Decoded    Form = iota
	Raw             // batches in the compressions that every client reads
	RawOrKafka      // also batch.Kafka
)

// keeps reports whether a batch that is sent whole needs no decompression.
func (f Form) keeps(v batch.View) bool {
	return f == RawOrKafka || (f == Raw && v.Compression() != batch.Kafka)
}

// expansion estimates the memory needed to build a response, beyond its stored batches.
func expansion(form Form, ranges []call.PulledRange) (size int) {
	var last *byte
	for _, r := range ranges {
		if form == Decoded {
			size += decodedMessageBytes * int(r.To-r.From)
		}
		for _, v := range r.Batches {
			whole := r.From <= v.Base() && v.Next() <= r.To
			if v.Compression() == batch.None || (whole && form.keeps(v)) || last == &v[0] {
				continue
			}
			size, last = size+v.ExpandedSize(), &v[0]
			if v.Compression() == batch.Kafka { // its records are decompressed, and then converted
				size += v.ExpandedSize()
			}
		}
	}
	return size
}

// storedBytes is the size of the batches of ranges. Consecutive ranges may share a batch.
func storedBytes(ranges []call.PulledRange) (size int) {
	var last *byte
	for _, r := range ranges {
		for _, v := range r.Batches {
			if last != &v[0] {
				size, last = size+len(v), &v[0]
			}
		}
	}
	return size
}

// WithSlot calls build once a slot for the expansion of ranges is free. Meanwhile their batches
// count against the node's response budget.
func WithSlot[T any](
	ctx context.Context, control *Control, form Form, ranges []call.PulledRange, build func() (*T, *model.Error),
) (*T, *model.Error) {
	if expansion(form, ranges) <= freeExpansion {
		return build()
	}
	release, refusal := control.ReserveResponse(ctx, storedBytes(ranges))
	if refusal != nil {
		return nil, refusal
	}
	defer release()
	end, refusal := control.BeginExpansion(ctx, form, ranges)
	if refusal != nil {
		return nil, refusal
	}
	defer end()
	return build()
}

// BeginExpansion waits for the slot of WithSlot, for a caller that has charged the batches of ranges.
func (c *Control) BeginExpansion(ctx context.Context, form Form, ranges []call.PulledRange,
) (end func(), err *model.Error) {
	size := expansion(form, ranges)
	if size <= freeExpansion {
		return func() {}, nil
	}
	slots := smallSlots
	if size > smallExpansion {
		slots = largeSlots
	}
	if !c.turns.acquire(ctx, slots) {
		return nil, model.Errorf(model.DeadlineExceeded, "the request ended while its response waited to be decoded")
	}
	return func() { <-slots }, nil
}
