package authz

import (
	"maps"
	"math"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxRetryHint is short so that clients notice a raised quota.
const maxRetryHint = 5 * time.Second

// bucketIdleTime is longer than any request, whose Charge refers to its bucket.
const bucketIdleTime = 10 * time.Minute

// Meter enforces one node's byte quotas with a leaky bucket per principal and direction. A bucket
// holds one second of its rate. A request is admitted unless the bucket is full, and may overfill
// it, so a message that is larger than the rate still passes. The zero value is ready to use.
type Meter struct {
	buckets map[bucketKey]*bucket
	pruneAt int // the number of buckets at which the idle ones are removed
}

type bucketKey struct {
	principal string
	direction auth.Permission
}

type bucket struct {
	bytes   uint64
	rate    uint64 // bytes per second, above 0
	drained model.Mono
}

func (b *bucket) drain(now model.Mono) {
	// The clock advances only with whole bytes, so frequent retries cannot stop a slow bucket.
	if n := now.Sub(b.drained).Seconds() * float64(b.rate); n >= float64(b.bytes) {
		b.bytes, b.drained = 0, now
	} else if whole := uint64(n); whole > 0 {
		b.bytes, b.drained = b.bytes-whole, min(now, b.drained.Add(b.timeFor(whole)))
	}
}

func (b *bucket) timeFor(bytes uint64) time.Duration {
	return time.Duration(min(float64(bytes)/float64(b.rate), math.MaxInt32) * float64(time.Second))
}

// Charge is an admitted request's claim on a quota.
type Charge struct {
	bucket  *bucket // nil: unlimited
	prepaid uint64
}

// Admit returns THROTTLED if the principal is over its quota. It lowers a read's MaxBytes to the rate.
func (m *Meter) Admit(principal string, q auth.Quota, c call.Client, now model.Mono) (Charge, *model.Error) {
	key, rate := bucketKey{principal, auth.Consume}, q.ConsumeBytesPerSecond
	switch c := c.(type) {
	case *call.Publish, *call.PublishBatch, *call.Schedule:
		key.direction, rate = auth.Publish, q.PublishBytesPerSecond
	case *call.Pull:
		limitRead(&c.MaxBytes, rate)
	case *call.Fetch:
		limitRead(&c.MaxBytes, rate)
	case *call.CheckAccess:
		key.direction, rate = auth.Publish, 0
		if c.PublishQuota {
			rate = q.PublishBytesPerSecond
		}
	case *call.ListScheduled:
	default:
		rate = 0
	}
	if rate == 0 {
		return Charge{}, nil
	}
	b := m.buckets[key]
	if b == nil {
		m.prune(now)
		if b = (&bucket{rate: rate, drained: now}); m.buckets == nil {
			m.buckets = map[bucketKey]*bucket{}
		}
		m.buckets[key] = b
	}
	if b.drain(now); rate < b.rate { // earlier traffic must not take longer to drain
		b.bytes = uint64(float64(b.bytes) / float64(b.rate) * float64(rate))
	}
	if b.rate = rate; b.bytes >= rate {
		wait := min(b.timeFor(b.bytes-rate+1).Truncate(time.Millisecond)+time.Millisecond, maxRetryHint)
		err := model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, wait,
			"principal %q has exceeded its %s quota of %d bytes per second on this node", principal, key.direction, rate)
		err.Field = key.direction.String() + "_quota" // read by metrics and by producers
		return Charge{}, err
	}
	charge := Charge{b, publishedBytes(c)}
	b.bytes += charge.prepaid
	return charge, nil
}

func limitRead(maxBytes *uint32, rate uint64) {
	const defaultBytes = 1 << 20 // of a read without MaxBytes
	if rate != 0 && (rate < uint64(*maxBytes) || *maxBytes == 0 && rate < defaultBytes) {
		*maxBytes = uint32(rate)
	}
}

// Settle charges a read's messages, or refunds a publish that the client must send again.
func (c Charge) Settle(result call.ClientResult, err *model.Error, now model.Mono) {
	b := c.bucket
	if b == nil {
		return
	}
	b.drain(now)
	if err != nil && err.Reason != "" && err.Reason != model.ReasonUnknownOutcome {
		b.bytes -= min(b.bytes, c.prepaid)
	}
	switch r := result.(type) {
	case *call.FetchResult:
		b.bytes += messageBytes(r.Batches, r.Offset, r.Next)
	case *call.ListScheduledResult:
		for i := range r.Messages {
			b.bytes += uint64(r.Messages[i].Size())
		}
	case *call.PullResult:
		for _, part := range r.Ranges {
			b.bytes += messageBytes(part.Batches, part.From, part.To)
		}
	}
}

// prune forgets the buckets that have long been empty. The policy cannot bound their number, because the members of
// a group need no rules of their own.
func (m *Meter) prune(now model.Mono) {
	if len(m.buckets) < m.pruneAt {
		return
	}
	maps.DeleteFunc(m.buckets, func(_ bucketKey, b *bucket) bool {
		return now.Sub(b.drained) > b.timeFor(b.bytes)+bucketIdleTime
	})
	m.pruneAt = 2 * len(m.buckets)
}

func publishedBytes(c call.Client) (n uint64) {
	switch c := c.(type) {
	case *call.Schedule:
		for i := range c.Messages {
			n += uint64(c.Messages[i].Size())
		}
	case *call.Publish:
		for i := range c.Messages {
			n += uint64(c.Messages[i].Size())
		}
	case *call.PublishBatch:
		if v, err := batch.ParseHeader(c.Batch); err == nil {
			n = uint64(max(int(v.RawSize()), len(v.Body()))) // a compressed body can be padded
		}
	}
	return n
}

// messageBytes is the uncompressed size of the messages in [from, to).
func messageBytes(batches []batch.View, from, to model.Offset) (n uint64) {
	for _, v := range batches {
		for at := max(from, v.Base()); at < min(to, v.Next()); at++ {
			_, size := v.Entry(int(at - v.Base()))
			n += uint64(size)
		}
	}
	return n
}
