package workload

import (
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// The invariants that Kafka clients rely on. The history's checks also cover their calls.
const (
	kafkaOnce     = "a Kafka record is stored once"
	kafkaOrder    = "a Kafka producer's batches keep their order"
	kafkaReads    = "a Kafka consumer reads what was produced"
	kafkaNoReset  = "a Kafka consumer is not reset"
	kafkaFreshEnd = "a Kafka consumer sees the end of the log"
	kafkaWakeUp   = "a message ends a Kafka consumer's wait"

	probeKafkaAcknowledged = "kafka batch acknowledged"
	probeKafkaCopied       = "kafka batch fetched as it was produced"
	probeKafkaCompacted    = "kafka fetch from a compressed chunk"
)

// kafkaLoad is Kafka clients on the first topic. They make the listener's calls, and see only
// the batches and error codes that package kafka makes of the results.
type kafkaLoad struct {
	run   *Runner
	topic string
	sent  map[uint64][]byte // by hash of the value: the record as a batch of its own
	acked []model.Offset    // by partition: the end of the last acknowledged batch

	router *kafkaRouter // nil until a broker is registered
}

// startKafka registers a broker, which the cluster version may never allow, and then starts the clients.
func (r *Runner) startKafka(every time.Duration) {
	w := r.World
	if w.Opts.Load.Kafka == 0 {
		return
	}
	t, c := w.Opts.Topics[0], r.NewClient("kafka")
	k := &kafkaLoad{run: r, topic: t.Name, sent: map[uint64][]byte{}, acked: make([]model.Offset, t.Partitions)}
	r.kafka = k
	var register func()
	register = func() {
		q := &call.Admin{Request: &call.RegisterBroker{Node: random.Pick(c.rand, w.Nodes...).ID, Address: "kafka:9092"}}
		c.Ask(q, time.Second, func(_ call.ClientResult, err *model.Error) {
			switch {
			case r.resting():
			case err != nil:
				c.later(300*time.Millisecond, register)
			default:
				every = min(every, 200*time.Millisecond)
				k.startProducer("kafka-idempotent", true, every)
				k.startProducer("kafka-plain", false, every)
				k.startConsumer()
				k.startRouter()
				if w.Opts.Load.Kafka > 1 {
					k.startDeleter()
				}
			}
		})
	}
	register()
}

// single encodes one record, for comparisons.
func single(m batch.Message) []byte {
	return (&kafka.Batch{Messages: []batch.Message{m}}).Encode(nil)
}

// kafkaProducer writes to one partition, and reacts to error codes as librdkafka does. After a failure, it waits
// for its other requests and then sends all batches again, under a new epoch if any was out of order.
type kafkaProducer struct {
	*Client
	load       *kafkaLoad
	idempotent bool
	opening    bool
	partition  model.Partition
	next       kafka.Batch   // the producer, epoch and sequence of the next batch
	queue      []*kafkaBatch // without an outcome, oldest first
	count      int           // of messages
	batches    int

	failed, outOfOrder bool           // since the last rewind
	lastSent           kafka.Position // on the current connection
}

type kafkaBatch struct {
	kafka.Batch
	number   int
	inFlight bool
	converts bool // it was refused as batch.Kafka
}

func (k *kafkaLoad) startProducer(name string, idempotent bool, every time.Duration) {
	p := &kafkaProducer{Client: k.run.NewClient(name), load: k, idempotent: idempotent}
	p.repeat(every, func() {
		if len(p.queue) == 0 && (!idempotent || p.rand.IntN(4) == 0) { // another process starts
			p.next, p.partition = kafka.Batch{}, model.Partition(p.rand.IntN(len(k.acked)))
		}
		if idempotent && p.next.Producer == 0 {
			p.open()
			return
		}
		for range 1 + p.rand.IntN(3) {
			if len(p.queue) == 0 || p.batches-p.queue[0].number < 5 {
				p.enqueue(p.newMessages())
			}
		}
		if p.failed && !p.rewind() {
			return
		}
		for _, b := range p.queue {
			if !b.inFlight {
				p.send(b)
			}
		}
	})
}

// rewind reports whether the producer can send again after a failure.
func (p *kafkaProducer) rewind() bool {
	if slices.ContainsFunc(p.queue, func(b *kafkaBatch) bool { return b.inFlight }) {
		return false
	}
	if p.outOfOrder {
		queue := p.queue
		p.queue, p.next.Sequence = nil, 0
		p.next.Epoch++
		for _, old := range queue {
			p.enqueue(old.Messages)
		}
	}
	if reconnects := p.rand.IntN(3) == 0; reconnects {
		p.lastSent = kafka.Position{}
	}
	p.failed, p.outOfOrder = false, false
	return true
}

func (p *kafkaProducer) open() {
	if p.opening {
		return
	}
	p.opening = true
	p.Ask(&call.OpenProducerCall{Name: "kafka-producers.0"}, time.Second,
		func(result call.ClientResult, err *model.Error) {
			if p.opening = false; err == nil {
				opened := result.(*call.OpenProducerCallResult)
				p.next.Producer, _ = model.AnonymousProducer(opened.ID, opened.Epoch)
				p.next.Epoch = 1
				p.enqueue(p.newMessages())
			}
		})
}

func (p *kafkaProducer) newMessages() (messages []batch.Message) {
	for range 1 + p.rand.IntN(3) {
		p.count++
		m := p.run.value(p.Client, p.count)
		m.Key = p.run.keyIn(p.load.topic, p.partition, fmt.Sprint("kafka", p.count%3))
		m.EventTime = kafka.Wall(int64(p.count))
		extras := random.Pick(p.rand, "", "empty-key", "time:-1,null:YQ,bytes:YQ:_w")
		if extras == "empty-key" && m.Key != nil {
			extras = ""
		}
		if extras != "" {
			m.Attributes = append(slices.Clone(m.Attributes), batch.Attribute{Name: kafka.ExtrasAttribute, Value: extras})
		}
		p.load.sent[xxhash.Sum64(m.Payload)], messages = single(m), append(messages, m)
	}
	return messages
}

func (p *kafkaProducer) enqueue(messages []batch.Message) {
	b := &kafkaBatch{Batch: p.next, number: p.batches}
	p.batches++
	b.Messages, p.queue = messages, append(p.queue, b)
	if p.idempotent {
		p.next.Sequence += model.Sequence(len(messages))
	}
}

func (p *kafkaProducer) send(b *kafkaBatch) {
	b.Compression = random.Pick(p.rand, kafka.Uncompressed, kafka.LZ4, kafka.Zstd)
	encoded := b.Encode(world.Compress)
	decoded, invalid := kafka.DecodeBatch(encoded, world.DecompressKafka)
	if invalid != nil {
		p.run.World.Violate(kafkaReads, "a valid batch was refused: %v", invalid)
		return
	}
	position := kafka.PositionOf(encoded)
	decoded.Oldest = position.Rewinds(p.lastSent)
	p.lastSent = position
	b.inFlight = true
	stored := batch.None
	if decoded.Compression != kafka.Uncompressed {
		// Unlike the listener, this does not know the cluster version. It relies on the gateway's refusal.
		stored = batch.Kafka
		if b.converts {
			stored = batch.S2
		}
	}
	q := decoded.Publish(p.load.topic, p.partition, stored, world.Compress)
	p.Ask(q, random.Pick(p.rand, 300*time.Millisecond, 2*time.Second), func(result call.ClientResult, err *model.Error) {
		i := slices.Index(p.queue, b)
		if b.inFlight = false; i < 0 {
			return
		}
		if err == nil {
			end := result.(*call.PublishBatchResult).Base + model.Offset(len(b.Messages))
			p.load.acked[p.partition], p.queue = max(p.load.acked[p.partition], end), slices.Delete(p.queue, i, i+1)
			p.run.probe(probeKafkaAcknowledged)
			return
		}
		p.failed = true
		switch code := kafka.ProduceCode(err, decoded.Oldest); {
		case err.Reason == model.ReasonSequenceTooOld:
			p.run.World.Violate(kafkaOrder, "%s: sequence %d was overtaken: %v", p.name, b.Sequence, err)
		case !p.idempotent && code == kafka.RequestTimedOut: // after any other code, a retry must be safe
			p.queue = slices.Delete(p.queue, i, i+1)
		case code == kafka.OutOfOrderSequenceNumber:
			p.outOfOrder = true
		case err.Code == model.InvalidArgument && stored == batch.Kafka:
			b.converts = true
		}
	})
}

// startDeleter deletes records of partition 0 that were acknowledged.
func (k *kafkaLoad) startDeleter() {
	c := k.run.NewClient("kafka-deleter")
	c.repeat(2*time.Second, func() {
		q := &call.DeleteRecords{Topic: k.topic, Before: k.acked[0] * model.Offset(c.rand.IntN(5)) / 4}
		k.run.World.Deletable = max(k.run.World.Deletable, q.Before)
		c.Ask(q, 2*time.Second, func(result call.ClientResult, err *model.Error) {
			if err == nil && result.(*call.LogStart).Offset < q.Before {
				k.run.World.Violate(kafkaReads, "deleting below %d left the start at %v", q.Before, result)
			}
		})
	})
}

// checkKafka looks for duplicates in the final logs.
func (r *Runner) checkKafka() {
	if r.kafka == nil {
		return
	}
	seen := map[uint64]bool{}
	for _, log := range r.Final.Logs {
		for _, m := range log.Messages {
			if log.Topic != r.kafka.topic || r.kafka.sent[m.Payload] == nil || r.redriving.isCopy(m.Producer) {
				continue
			}
			if seen[m.Payload] {
				r.World.Violate(kafkaOnce, "%d@%d repeats an earlier record", log.Partition, m.Offset)
			}
			seen[m.Payload] = true
		}
	}
}
