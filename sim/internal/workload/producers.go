package workload

import (
	"fmt"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// producer publishes through a session, idempotently.
type producer struct {
	driver
	session *session.Producer
	topic   string
	sent    int
	keys    []string // of what was sent
	ids     []uint64 // likewise; see history.MessageID
	hasID   []bool   // likewise
	orders  map[line]order
	failed  []string // outcomes that were errors although nothing need fail
	// notStored has the numbers of the messages that were reported as certainly failed, by their IDs.
	notStored map[uint64]uint64
}

func (r *Runner) startProducer(topic string, number int, every time.Duration) {
	name := fmt.Sprintf("p%d.%s", number, topic)
	c := r.NewClient(name)
	s := session.NewProducer(session.ProducerConfig{
		Topic: topic, Name: name, Seed: c.rand.Uint64(),
		Anonymous:   r.World.Stream("anonymous "+name).IntN(2) == 0,
		Compression: r.World.Opts.Load.Compression(number), Pack: world.Compress,
		Linger:           random.Pick(c.rand, 0, c.rand.Between(0, 20*time.Millisecond)-time.Nanosecond),
		MaxBatchMessages: random.Pick(c.rand, 1, 3, 100),
		InFlight:         random.Pick(c.rand, 1, 2, 8),
		TryTimeout:       random.Pick(c.rand, 500*time.Millisecond, 3*time.Second),
		DeliveryTimeout:  random.Pick(c.rand, 4*time.Second, 5*time.Minute, 5*time.Minute),
	})
	p := &producer{driver: driver{Client: c, machine: s}, session: s, topic: topic, orders: map[line]order{},
		notStored: map[uint64]uint64{}}
	p.direct = r.direct()
	p.after = p.outcomes
	r.producers = append(r.producers, p)
	p.work(every)
}

// work adds a message now and then, sometimes a few at once.
func (p *producer) work(every time.Duration) {
	p.later(p.rand.About(every), func() {
		if p.run.resting() {
			return
		}
		for range random.Pick(p.rand, 1, 1, 1, 4) {
			p.sent++
			m := p.run.message(p.Client, p.topic, p.sent)
			p.run.drawID(p.topic, &m)
			p.hasID = append(p.hasID, m.ID() != "")
			p.keys = append(p.keys, string(m.Key))
			p.ids = append(p.ids, world.MessageID(&m))
			err := p.session.Add(p.now(), m, uint64(p.sent))
			if err != nil && err.Reason != model.ReasonThrottled && !p.run.isRefusalOfID(m.ID() != "", err) {
				p.failed = append(p.failed, err.Error())
			}
		}
		p.pump()
		p.work(every)
	})
}

// outcomes takes what was decided. A message may fail only by running out of
// time while things were broken.
func (p *producer) outcomes() {
	for _, o := range p.session.Outcomes() {
		if o.Err != nil && !o.Maybe {
			p.notStored[p.ids[o.Token-1]] = o.Token
		}
		switch hasID := p.hasID[o.Token-1]; {
		case o.Err == nil && hasID && o.Duplicate: // its offset may be that of an older message
			p.run.acked++
			p.run.probe(probeRepeatDropped)
		case o.Err == nil:
			p.run.acked++
			p.published(&o)
			if o.Duplicate {
				p.run.probe("retry deduplicated")
			}
		case p.run.isRefusalOfID(hasID, o.Err):
		case p.run.isLateRetryOfRepeats(p.topic, o.Err):
		case o.Err.Code != model.DeadlineExceeded && o.Err.Reason != model.ReasonUnknownOutcome:
			p.failed = append(p.failed, fmt.Sprintf("message %d: %v", o.Token, o.Err))
		default:
			p.run.probe("publish timed out")
		}
	}
}

// checkFailuresAreCertain requires that no final log has a message whose outcome said that it was not stored.
// An application would publish it again.
func (r *Runner) checkFailuresAreCertain() {
	for _, p := range r.producers {
		for _, log := range r.finalLogs(p.topic) {
			for _, m := range log.Messages {
				if number, isNotStored := p.notStored[m.Payload]; isNotStored {
					r.World.Violate("a certain failure stores nothing", "%s: message %d is at offset %d of %s/%d",
						p.name, number, m.Offset, p.topic, log.Partition)
				}
			}
		}
	}
}

// value makes a message with a unique payload and no key.
func (r *Runner) value(c *Client, number int) batch.Message {
	l := &r.World.Opts.Load
	payload := fmt.Sprintf("%s-%d", c.name, number)
	payload += strings.Repeat(".", c.rand.IntN(l.Payload+1))
	return batch.Message{Payload: []byte(payload), Attributes: l.Tags([]byte(payload))}
}

// message makes a unique message for any partition. For a compacted topic it has a key, and may be a tombstone.
func (r *Runner) message(c *Client, topic string, number int) batch.Message {
	m := r.value(c, number)
	if r.World.Opts.Load.Lookups > 0 {
		r.stamp(c, &m)
	}
	compacted := r.World.Opts.Compacts(topic)
	if key := c.rand.IntN(r.World.Opts.Load.Keys + 1); key > 0 || compacted {
		m.Key = fmt.Appendf(nil, "k%d", key)
	}
	if compacted && tombstoneKey(string(m.Key)) && c.rand.IntN(2) == 0 {
		m.Payload, m.EventTime = nil, model.Wall(c.id)<<32+model.Wall(number) // see history.MessageID
		m.MarkTombstone()
	}
	return m
}

// startPlain publishes by hand and without a producer, through the gateway's split.
func (r *Runner) startPlain(topic string, number int, every time.Duration) {
	c := r.NewClient(fmt.Sprintf("plain%d.%s", number, topic))
	sent := 0
	c.repeat(every, func() {
		q := &call.Publish{Topic: topic}
		for range random.Pick(c.rand, 1, 1, 3) {
			sent++
			m := r.message(c, topic, sent)
			r.drawID(topic, &m)
			q.Messages = append(q.Messages, m)
		}
		c.Ask(q, 3*time.Second, func(call.ClientResult, *model.Error) {})
	})
}

// startMalformed now and then publishes a batch with a valid checksum and a truncated body.
func (r *Runner) startMalformed(topic string) {
	c := r.NewClient("malformed." + topic)
	v := batch.Encode([]batch.Message{{Payload: []byte(c.name)}}, batch.Options{Compression: batch.S2,
		Pack: func(dst, raw []byte) []byte { return world.Compress(dst, raw[1:]) }})
	check := func(_ call.ClientResult, err *model.Error) {
		if err == nil {
			r.World.Violate(world.InvariantVerified, "topic %s acknowledged a batch that no consumer can decode", topic)
		}
	}
	var publish func()
	publish = func() {
		if !r.resting() {
			r.World.Call(r.World.Nodes[c.other()], c.name, &call.PublishBatch{Topic: topic, Batch: v}, time.Second, check)
			c.later(c.rand.About(10*time.Second), publish)
		}
	}
	publish()
}
