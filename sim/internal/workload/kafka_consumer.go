package workload

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/deadletter"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

const kafkaPollWait = 500 * time.Millisecond

// kafkaConsumer polls all partitions and reads those with news.
type kafkaConsumer struct {
	*Client
	load  *kafkaLoad
	next  []model.Offset
	known []call.KnownLog // as in a fetch session
}

// kafkaPoll is what the checks know of a poll. Its slices are by partition.
type kafkaPoll struct {
	acked   []model.Offset   // when it was sent
	sent    []world.LocalLog // at the polled node, when it was sent
	halfway []world.LocalLog // the same, after half of its wait; nil before that
	deposed []bool           // some node then led without all that was acknowledged
}

func (k *kafkaLoad) startConsumer() {
	c := &kafkaConsumer{Client: k.run.NewClient("kafka-consumer"), load: k,
		next: make([]model.Offset, len(k.acked)), known: make([]call.KnownLog, len(k.acked))}
	c.poll()
}

func (c *kafkaConsumer) poll() {
	if c.run.resting() {
		return
	}
	if movesOn := c.rand.IntN(8) == 0; movesOn { // perhaps to a deposed leader, with an offset from its successor
		c.Node = c.other()
		clear(c.known)
	}
	if replays := c.rand.IntN(20) == 0; replays { // it can start inside a batch, or in compacted messages
		p := c.rand.IntN(len(c.next))
		c.next[p] = model.Offset(c.rand.IntN(int(c.next[p]) + 1))
	}
	q := &call.LocatePartitions{Poll: true, Wait: kafkaPollWait}
	for p, offset := range c.next {
		q.Positions = append(q.Positions, call.Position{Topic: c.load.topic, Partition: model.Partition(p),
			Locate: call.Locate{Where: model.Start{Kind: model.StartLatest}, Offset: offset}, Known: c.known[p]})
	}
	node := c.run.World.Nodes[c.Node]
	poll := &kafkaPoll{acked: slices.Clone(c.load.acked), sent: c.localLogs(node)}
	poll.deposed = make([]bool, len(c.next))
	for _, n := range c.run.World.Nodes {
		for p, log := range c.localLogs(n) {
			poll.deposed[p] = poll.deposed[p] || (log.LedTerm != 0 && log.End < poll.acked[p])
		}
	}
	c.later(kafkaPollWait/2, func() { poll.halfway = c.localLogs(node) })
	c.Ask(q, 2*time.Second, func(result call.ClientResult, err *model.Error) {
		if err != nil {
			for p := range c.next {
				c.failed(p, err)
			}
			c.fetch(nil)
			return
		}
		c.fetch(c.polled(poll, result.(*call.LocatePartitionsResult).Positions))
	})
}

func (c *kafkaConsumer) localLogs(n *world.Node) []world.LocalLog {
	logs := make([]world.LocalLog, len(c.next))
	for p := range logs {
		logs[p] = n.LocalLog(c.load.topic, model.Partition(p))
	}
	return logs
}

// polled checks the result of a poll, and returns the partitions to read.
func (c *kafkaConsumer) polled(poll *kafkaPoll, results []call.LocatedPosition) (ready []int) {
	waitedInVain := true
	for _, found := range results {
		c.known[found.Index] = call.KnownLog{}
		if found.Located != nil {
			c.known[found.Index] = call.KnownLog{Topic: found.FoundTopic, Start: found.LogStart, End: found.HighWatermark}
		}
		if found.Err != nil {
			c.failed(found.Index, found.Err)
		}
	}
	for p, log := range c.known {
		// A deposed leader may report its own end until it steps down, but only to a consumer that is not beyond it.
		wasDeposed := poll.deposed[p] || (!poll.sent[p].Follows && poll.sent[p].End < poll.acked[p])
		switch {
		case log.Topic == 0: // it has failed or was slow
			waitedInVain = false
		case log.End < c.next[p]:
			c.run.World.Violate(kafkaNoReset, "offset %d of partition %d is beyond the end, %d", c.next[p], p, log.End)
		case log.End < poll.acked[p] && !wasDeposed:
			c.run.World.Violate(kafkaFreshEnd, "partition %d ends at %d, not %d", p, poll.acked[p], log.End)
		case log.End > c.next[p]:
			ready, waitedInVain = append(ready, p), false
		}
	}
	if waitedInVain {
		c.checkWakeUps(poll)
	}
	return ready
}

// checkWakeUps checks a poll that found nothing: the node that it waited at must not have had a message as the leader.
func (c *kafkaConsumer) checkWakeUps(poll *kafkaPoll) {
	for p, log := range poll.halfway {
		ledThroughout := log.LedTerm != 0 && log.LedTerm == poll.sent[p].LedTerm
		if ledThroughout && log.End > c.next[p] {
			c.run.World.Violate(kafkaWakeUp, "partition %d got offset %d early in an empty poll", p, c.next[p])
		}
	}
}

func (c *kafkaConsumer) failed(p int, err *model.Error) {
	if kafka.ReadCode(err) != kafka.OffsetOutOfRange {
		return
	}
	if err.Start <= c.next[p] {
		c.run.World.Violate(kafkaNoReset, "offset %d of partition %d is out of range because of %v", c.next[p], p, err)
	}
	c.next[p] = err.Start
}

func (c *kafkaConsumer) fetch(ready []int) {
	if len(ready) == 0 {
		c.later(c.rand.About(30*time.Millisecond), c.poll)
		return
	}
	p := ready[0]
	q := &call.Fetch{Topic: c.load.topic, Partition: model.Partition(p), Offset: c.next[p], Unpacked: true,
		MaxBytes: random.Pick[uint32](c.rand, 1, 200, 1<<20, 1<<20), KafkaBatches: true, Unconfirmed: true}
	c.Ask(q, 2*time.Second, func(result call.ClientResult, err *model.Error) {
		if err != nil {
			c.failed(p, err)
		} else if problem := c.consume(p, result.(*call.FetchResult)); problem != "" {
			c.run.World.Violate(kafkaReads, "partition %d at offset %d: %s", p, c.next[p], problem)
		}
		c.fetch(ready[1:])
	})
}

func (c *kafkaConsumer) consume(p int, read *call.FetchResult) (problem string) {
	// The first batch may exceed the limit of bytes. Otherwise the consumer would repeat this fetch forever.
	if len(read.Batches) == 0 && read.Next < read.HighWatermark {
		return fmt.Sprintf("got no records, although the log ends at %d", read.HighWatermark)
	}
	// The listener leaves out the copies that a redrive has sent to one subscription.
	public := *read
	public.Batches = deadletter.WithoutPrivate(read.Batches)
	hasPrivate := len(public.Batches) < len(read.Batches)
	read = &public
	encoder := kafka.Encoder{Unpack: world.Decompress, Gzip: world.Compress, Zstd: c.rand.IntN(4) > 0}
	data, err := encoder.Append(nil, read)
	if err != nil {
		return err.Error()
	}
	if len(read.Batches) > 0 && encoder.Copies(read.Batches[0], read.Offset, read.Next) {
		c.run.probe(probeKafkaCopied)
	}
	if read.Compressed {
		c.run.probe(probeKafkaCompacted)
	}
	var stored []model.Offset
	appendTimes := map[model.Offset]int64{} // of the batches with LogAppendTime
	for _, v := range read.Batches {
		for offset := v.Base(); offset < v.Next(); offset++ {
			stored = append(stored, offset)
			if v.HasLogAppendTime() {
				appendTimes[offset] = kafka.Millis(v.AppendTime())
			}
		}
	}
	var consumed []model.Offset
	invalid := kafka.Consume(data, world.DecompressKafka, func(offset model.Offset, m *batch.Message, appendTime int64) {
		if appendTime != appendTimes[offset] {
			problem = fmt.Sprintf("offset %d has the LogAppendTime %d, not %d", offset, appendTime, appendTimes[offset])
		}
		isGap := offset > c.next[p] && (hasPrivate || c.run.compaction != nil) // the history's checks judge it
		if offset != c.next[p] && !isGap {
			problem = fmt.Sprintf("got offset %d after %d", offset, c.next[p])
		}
		if sent, ok := c.load.sent[xxhash.Sum64(m.Payload)]; ok && !bytes.Equal(single(*m), sent) {
			problem = fmt.Sprintf("the record has changed to %+v", *m)
		}
		c.next[p] = offset + 1
		consumed = append(consumed, offset)
	})
	if hasPrivate && len(read.Batches) == 0 { // the response is an empty batch
		c.next[p] = read.Next
	}
	switch {
	case invalid != nil:
		return invalid.Message
	case !slices.Equal(consumed, stored):
		return fmt.Sprintf("got the offsets %v of %v", consumed, stored)
	}
	return problem
}
