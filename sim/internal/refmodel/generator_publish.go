package refmodel

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

type generatorProducer struct {
	caller *auth.Caller
	call.OpenProducerCallResult
	sent map[string]int // messages, by topic and partition
}

func (g *Generator) messages() []batch.Message {
	messages := make([]batch.Message, random.Pick(g.rand, 1, 2, 3, 4+optional(g, "large batch", 4)))
	for i := range messages {
		g.published++
		m := &messages[i]
		m.Key = []byte(optional(g, "key", "a", "a", "b", "c"))
		m.Payload = fmt.Appendf(nil, "message-%04d%*s", g.published, optional(g, "payload", 100, 300, 1100), "")
		m.EventTime = optional(g, "event time", 1, g.now)
		for _, name := range attributeNames {
			if g.rand.IntN(3) > 0 {
				m.Attributes = append(m.Attributes, batch.Attribute{Name: name, Value: random.Pick(g.rand, attributeValues...)})
			}
		}
	}
	return messages
}

// number draws the producer fields of a batch, and the caller that sends it.
func (g *Generator) number(topic string, p model.Partition, count int) (caller *auth.Caller, o batch.Options) {
	if caller = random.Pick(g.rand, g.callers...); len(g.producers) == 0 || !g.option("idempotence") {
		return caller, o
	}
	from, place := recent(g, g.producers, 3), fmt.Sprint(topic, p)
	if !g.rarely("another's producer") {
		caller = from.caller
	}
	sequence := from.sent[place]
	if from.sent[place] += count; g.rarely("wrong sequence") {
		from.sent[place] = sequence
		sequence = max(0, sequence+random.Pick(g.rand, -2, -1, 1, 5))
	}
	return caller, batch.Options{Producer: from.ID, Epoch: from.Epoch, Sequence: model.Sequence(sequence)}
}

func (g *Generator) publish() call.Client {
	q := &call.Publish{Topic: g.topic(), Messages: g.messages(), HasPartition: g.option("partition"),
		Start: g.option("start sequence"), NoForward: g.rarely("no forward")}
	if q.HasPartition {
		q.Partition = g.partition(q.Topic)
	}
	caller, o := g.number(q.Topic, q.Partition, len(q.Messages))
	q.Producer, q.Epoch, q.Sequence = o.Producer, o.Epoch, o.Sequence
	return g.as(caller, q)
}

func (g *Generator) publishBatch() call.Client {
	q := &call.PublishBatch{Topic: g.topic(), Start: g.option("start sequence"), NoForward: g.rarely("no forward"),
		Verified: g.option("verified")}
	messages := g.messages()
	q.Partition = g.partition(q.Topic)
	caller, o := g.number(q.Topic, q.Partition, len(messages))
	o.Compression, o.Pack = optional(g, "compression", batch.S2), g.compress
	q.Batch = batch.Encode(messages, o)
	return g.as(caller, q)
}

func (g *Generator) openProducer() call.Client {
	q := &call.OpenProducerCall{Name: random.Pick(g.rand, "p", "q"), Fence: g.option("fence"), Topic: g.topic()}
	q.Partitions = g.somePartitions(q.Topic)
	q.Anonymous = g.option("anonymous producer")
	q.ReserveEpochs = g.option("reserved epochs")
	return g.asAnyone(q)
}

// offset draws an offset that is mostly inside a log.
func (g *Generator) offset(topic string) model.Offset {
	return model.Offset(g.rand.IntN(1 + g.published/int(max(1, g.partitions[topic]))/len(g.subscriptions)))
}

func (g *Generator) fetch() call.Client {
	if g.option("dead letters") {
		return g.asAnyone(&call.Fetch{Topic: DeadLetterTopic})
	}
	q := &call.Fetch{Topic: g.topic(), MaxMessages: optional[uint32](g, "max messages", 1, 2, 3),
		MaxBytes:  optional[uint32](g, "max bytes", 1, 400, 2000),
		Wait:      optional(g, "fetch wait", time.Second/2, 2*time.Second),
		NoForward: g.rarely("no forward"), Unpacked: g.option("unpacked")}
	q.Partition, q.Offset = g.partition(q.Topic), g.offset(q.Topic)
	if q.Wait > 0 && g.rand.IntN(2) == 0 {
		q.Offset = model.Offset(g.published) // the end of a topic with one partition
	}
	return g.asAnyone(q)
}
