package workload

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/tail"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

const (
	tailResumes = "a tail resumes after every failure"
	tailOrder   = "a tail sees each message once, in order"

	probeTailMessage = "tail got a message"
)

// tailRecord is what one reader has seen, over all its streams.
type tailRecord struct {
	runner             *Runner
	topic, ref, filter string // ref names the reader in Runner.processed
	topicID            model.TopicID
	partitions         []tailPartition
}

type tailPartition struct {
	position tail.Position
	first    model.Offset // where reading began
	// since is the time that first was to be found for; -1: it needs no check.
	since     model.Wall
	skippedTo model.Offset
	seen      map[model.Offset]uint64 // the IDs of messages
}

func newTailRecord(r *Runner, name, filter string) *tailRecord {
	topic := r.World.Opts.Topics[0].Name
	return &tailRecord{runner: r, topic: topic, ref: topic + "/" + name, filter: filter}
}

func (t *tailRecord) partition(number model.Partition) *tailPartition {
	for n := len(t.partitions); n <= int(number); n++ {
		t.partitions = append(t.partitions,
			tailPartition{position: tail.Position{Partition: model.Partition(n)}, seen: map[model.Offset]uint64{}})
	}
	return &t.partitions[number]
}

func (t *tailRecord) cursor() (positions []tail.Position) {
	for _, p := range t.partitions {
		positions = append(positions, p.position)
	}
	return positions
}

func (t *tailRecord) violate(number model.Partition, format string, args ...any) {
	t.runner.World.Violate(tailOrder, "%s, partition %d: %s", t.ref, number, fmt.Sprintf(format, args...))
}

// take checks an update against the positions before it.
func (c *tailClient) take(u *tail.Update) {
	isFirst := c.topicID == 0
	c.topicID = u.TopicID
	for _, s := range u.Skipped {
		p := c.partition(s.Partition)
		if s.From != p.position.Offset {
			c.violate(s.Partition, "a skip from %d follows position %d", s.From, p.position.Offset)
		}
		p.skippedTo = s.To
		c.pass(p, s.To)
	}
	for _, r := range u.Ranges {
		p := c.partition(r.Partition)
		for _, m := range world.Delivered(r.Batches, r.Partition, r.From, r.To, 0) {
			if m.Offset < p.position.Offset || p.position.AtTime {
				c.violate(r.Partition, "offset %d follows position %+v", m.Offset, p.position)
			}
			p.seen[m.Offset] = m.Payload
			c.pass(p, m.Offset+1)
			c.run.probe(probeTailMessage)
		}
	}
	for _, position := range u.Positions {
		p := c.partition(position.Partition)
		switch {
		case isFirst:
			p.since = c.start.Time
			if c.start.Kind == model.StartLatest {
				p.since = -1
			}
			p.first, p.position = position.Offset, position
		case p.position.AtTime:
			p.since = p.position.Time
			p.first, p.position = position.Offset, position
		case position.AtTime || position.Offset < p.position.Offset:
			c.violate(position.Partition, "position %+v follows %+v", position, p.position)
		default:
			c.pass(p, position.Offset)
		}
	}
}

// pass moves a position. The messages before it are no longer owed; see oneLost.
func (t *tailRecord) pass(p *tailPartition, to model.Offset) {
	for ; p.position.Offset < to; p.position.Offset++ {
		t.runner.processed[message{t.ref, p.position.Partition, p.position.Offset}] = true
	}
}

// behind names a partition whose end the reader has not reached.
func (t *tailRecord) behind(ends []call.PartitionStatus) string {
	for _, end := range ends {
		if at := t.partition(end.Partition).position; at.AtTime || at.Offset < end.HighWatermark {
			return fmt.Sprintf("undrained: %s is at %+v, not at %d", t.ref, at, end.HighWatermark)
		}
	}
	return ""
}

// noteTags records which messages of a final log the readers' filter passes.
func (r *Runner) noteTags(v batch.View) {
	wanted := config.TagWanted(r.World.Opts.Load.FilterOf(0))
	if len(r.tails) == 0 || wanted == "" {
		return
	}
	messages, err := v.Messages(world.Decompress)
	if err != nil {
		panic(err) // the simulator stores only decodable batches
	}
	for i := range messages {
		r.passesFilter[world.MessageID(&messages[i])] = config.TagOf(&messages[i]) == wanted
	}
}

// checkTails compares what the readers have seen with the final logs.
func (r *Runner) checkTails() {
	for _, c := range r.tails {
		for i := range r.Final.Logs {
			if log := &r.Final.Logs[i]; log.Topic == c.topic {
				c.checkLog(log)
			}
		}
	}
}

func (t *tailRecord) checkLog(log *checker.FinalLog) {
	p := t.partition(log.Partition)
	if p.skippedTo > log.LogStart {
		t.violate(log.Partition, "it skipped to %d, but the log starts at %d", p.skippedTo, log.LogStart)
	}
	if p.position.Offset > log.HighWatermark {
		t.violate(log.Partition, "it is at %d, but the log ends at %d", p.position.Offset, log.HighWatermark)
	}
	startsLate := slices.ContainsFunc(log.Messages, func(m checker.LogMessage) bool {
		return m.Offset < p.first && p.since >= 0 && m.AppendTime >= p.since
	})
	if startsLate {
		t.violate(log.Partition, "it began at %d, after a message of time %d or later", p.first, p.since)
	}
	for _, m := range log.Messages {
		isPassed := p.first <= m.Offset && m.Offset < p.position.Offset
		isWanted := isPassed && m.Only == "" && (t.filter == "" || t.runner.passesFilter[m.Payload])
		switch id, wasSeen := p.seen[m.Offset]; {
		case wasSeen != isWanted:
			t.violate(log.Partition, "offset %d: seen is %t, but should be %t", m.Offset, wasSeen, isWanted)
		case wasSeen && id != m.Payload:
			t.violate(log.Partition, "offset %d had another message", m.Offset)
		}
	}
}
