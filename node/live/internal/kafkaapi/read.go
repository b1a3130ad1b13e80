package kafkaapi

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/deadletter"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/kafkacodec"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// usualBatchBytes is the least that a read reserves, because even a small one loads a whole batch.
const usualBatchBytes = 1 << 20

// fetchWithZstd is the first version of Fetch whose clients can read zstd.
const fetchWithZstd = 10

var errNoRoom = model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, 0, "the response budget is full")

var errSlowRead = model.Errorf(model.DeadlineExceeded, "the read would delay other partitions")

// readRange is what a read asks of its partition: at least one record, and more up to about limit bytes.
type readRange struct {
	offset model.Offset
	limit  int
	zstd   bool // the client can read it
}

func (r *request) rangeOf(p *fetchPartition, limit int) readRange {
	return readRange{offset: p.next, limit: max(1, limit), zstd: r.header.version >= fetchWithZstd}
}

type readResult struct {
	call.FetchResult // without its batches, which can be much larger than the records
	records          []byte
	err              *model.Error
	loadTime         time.Duration // spent waiting for the partition
}

func (r *readResult) isThrottled() bool { return r.err != nil && r.err.Reason == model.ReasonThrottled }

// partitionReader reads one partition's records for a Fetch response.
type partitionReader struct {
	*request
	fetch    call.Fetch
	encoder  kafka.Encoder
	deadline time.Time       // of waiting for memory or a quota
	memory   *admission.Hold // in the response budget
	need     int             // bytes of a read that was discarded for lack of memory, or 0
	result   readResult
}

// newPartitionReader returns a reader whose records are charged until r is released.
func (r *request) newPartitionReader(p *fetchPartition, asked readRange) partitionReader {
	reader := partitionReader{request: r,
		memory: r.server.node.Control.Responses.Hold(engine.ClientOf(r.ctx)),
		fetch: call.Fetch{Topic: p.topic.name, TopicID: p.topic.id, Partition: p.number,
			Offset: asked.offset, MaxBytes: uint32(asked.limit), Unpacked: true, KafkaBatches: true, Unconfirmed: true},
		encoder: kafka.Encoder{Unpack: r.server.node.Control.Decoder.Unpack, Gzip: kafkacodec.Gzip, Zstd: asked.zstd}}
	r.hold(reader.memory.Release)
	return reader
}

// readPartition waits for memory or a quota until the deadline. It returns errSlowRead if the partition takes
// longer than slowReadAfter.
func (r *request) readPartition(p *fetchPartition, limit int, deadline time.Time) readResult {
	reader := r.newPartitionReader(p, r.rangeOf(p, limit))
	reader.deadline = deadline
	reader.result.err = r.retryThrottled(deadline, func() *model.Error {
		err := reader.readReserved()
		if err != nil {
			reader.memory.Release()
		}
		return err
	})
	return reader.result
}

func (r *partitionReader) readReserved() *model.Error {
	endTurn, err := r.reserve()
	if err != nil {
		return err
	}
	defer endTurn()
	// With a deadline instead, the gateway would end the call early, with an error like that of a missing leader.
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	timer := r.server.whenSlow(ctx, cancel)
	read, err := r.load(ctx)
	timer.Stop()
	if err != nil && ctx.Err() != nil {
		return errSlowRead
	}
	if err != nil {
		return err
	}
	return r.convert(read)
}

// whenSlow calls f if a read that begins now has waited for its partition for slowReadAfter.
func (s *Server) whenSlow(ctx context.Context, f func()) *time.Timer {
	return time.AfterFunc(slowReadAfter, func() {
		// On an overloaded node every read is late, and further ones would add to the load. This call queues behind
		// the read, which is therefore complete afterwards unless it waits for its partition.
		_, _ = s.node.Engine.Submit(ctx, &call.GetRouting{}, 0)
		f()
	})
}

// readUnreserved waits for the partition as long as the gateway does, but not for memory or a quota.
func (r *partitionReader) readUnreserved() readResult {
	// A local disk can load batches much faster than a busy node discards them, so reads start in turns.
	turns := r.server.unreservedReads
	select {
	case turns <- struct{}{}:
	case <-r.ctx.Done():
		return readResult{err: errNoRoom}
	}
	endTurn := sync.OnceFunc(func() { <-turns })
	defer endTurn()
	timer := r.server.whenSlow(r.ctx, endTurn)
	defer timer.Stop()

	read, err := r.load(r.ctx)
	if err == nil {
		err = r.convert(read)
	}
	r.result.err = err
	return r.result
}

// convert charges the records of a read, and puts them into the result.
func (r *partitionReader) convert(read *call.FetchResult) *model.Error {
	read.Batches = deadletter.WithoutPrivate(read.Batches)
	size, converted := estimateRecords(&r.encoder, read)
	if !r.charge(size) {
		r.need = size
		return errNoRoom
	}
	records, err := r.encode(read, size, converted)
	if err != nil {
		return err
	}
	kafka.SetLeaderEpoch(records, kafka.FirstEpoch(r.fetch.TopicID))
	r.memory.Force(cap(records) - r.memory.Bytes())
	r.result.FetchResult, r.result.records = *read, records
	r.result.Batches = nil
	return nil
}

// load reads the stored batches.
func (r *partitionReader) load(ctx context.Context) (*call.FetchResult, *model.Error) {
	began := time.Now()
	read, err := submit[*call.FetchResult](ctx, r.request, new(r.fetch), 0)
	r.result.loadTime = time.Since(began)
	if err == nil && r.fetch.KafkaBatches && slices.ContainsFunc(read.Batches, r.encoder.LacksCodec) {
		// The limit was applied to the compressed size, and the converted batches could be far larger.
		r.fetch.KafkaBatches = false
		return r.load(ctx)
	}
	return read, err
}

// reserve takes memory for a read. A client without room takes a turn instead, since its batches may be small.
func (r *partitionReader) reserve() (endTurn func(), err *model.Error) {
	usual := max(int(r.fetch.MaxBytes), usualBatchBytes)
	switch {
	case r.need > 0:
		ctx, cancel := context.WithDeadline(r.ctx, r.deadline)
		defer cancel()
		if !r.memory.Await(ctx, r.need, r.need) {
			return nil, errNoRoom
		}
	case r.memory.TakeInTurn(usual, usual):
	case r.deadline.IsZero(): // the response has records already
		return nil, errNoRoom
	default:
		endTurn, err = r.server.node.Control.BeginUnsized(r.ctx, "kafka read")
		return endTurn, err
	}
	return func() {}, nil
}

// estimateRecords returns the room that a read's records need, and the batches that are not just copied. It assumes
// that the messages of a batch are equally large.
func estimateRecords(encoder *kafka.Encoder, read *call.FetchResult) (size int, converted []call.PulledRange) {
	for i, v := range read.Batches {
		from, to := max(v.Base(), read.Offset), min(v.Next(), read.Next)
		switch {
		case encoder.Copies(v, from, to):
			size += len(v.Body())
		case from < to:
			size += v.ExpandedSize() * int(to-from) / int(v.Count())
			converted = append(converted,
				call.PulledRange{Range: call.Range{From: from, To: to}, Batches: read.Batches[i : i+1]})
		}
	}
	return size, converted
}

// charge raises the reservation to the size of a read's records, and reports whether they fit.
func (r *partitionReader) charge(size int) bool {
	reserved := r.memory.Bytes()
	// A read can exceed its limit by a message. Discarding it for a small excess would waste more than it saves.
	if size < admission.LargeResponseBytes || size <= 2*reserved {
		r.memory.Force(max(0, size-reserved))
		return true
	}
	return r.memory.TakeInTurn(size-reserved, size-reserved)
}

// encode returns Kafka's batches, which take up to about size bytes. They are valid until the response is written.
func (r *partitionReader) encode(read *call.FetchResult, size int, converted []call.PulledRange,
) ([]byte, *model.Error) {
	end, refusal := r.server.node.Control.BeginExpansion(r.ctx, admission.Decoded, converted)
	if refusal != nil {
		return nil, refusal
	}
	defer end()
	buffer, release := borrowRecords(size)
	records, err := r.encoder.Append(buffer, read)
	r.keepBorrowed(buffer, records, release)
	if err != nil {
		return nil, model.Errorf(model.DataLoss, "%v", err)
	}
	return records, nil
}
