package consumergroup

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/loss"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file counts the messages that retention deletes before a group commits them; see core/internal/loss.

// logStart is the first offset that a partition keeps.
type logStart struct {
	partitionID
	offset model.Offset
}

func codeLogStart(c *wire.Codec, s *logStart) {
	wire.Uint(c, &s.topic)
	wire.Uint(c, &s.partition)
	wire.Uint(c, &s.offset)
}

// isNews reports whether the group has an offset in the partition, and does not know of the start.
func (g *consumerGroup) isNews(start logStart) bool {
	return g.storedOffset(start.partitionID) != nil && g.logStarts[start.partitionID] < start.offset
}

// RecordLogStart proposes an entry if a group needs to know of a log start. accepted is false if raft has dropped it.
func (m *Machine) RecordLogStart(h group.Host, req *call.AnnounceLogStart) (proposed, accepted bool) {
	start := logStart{partitionID{req.Topic, req.Partition}, req.Start}
	if !slices.ContainsFunc(m.state.groups, func(g *consumerGroup) bool { return g.isNews(start) }) {
		return false, true
	}
	accepted = m.propose(h, &command{kind: kindPrune, logStart: start})
	return accepted, accepted
}

// recordJumps precedes a commit. One that jumps over deleted messages can overtake the partition's announcement, for
// example after an election, and would then hide the loss. This node's replica of the partition may know of it.
func (m *Machine) recordJumps(h group.Host, g *consumerGroup, req *call.CommitOffsets) {
	for i := range req.Offsets {
		id := idOf(&req.Offsets[i])
		topic, exists := h.Catalog().TopicByID(id.topic)
		if !exists || int(id.partition) >= len(topic.Partitions) {
			continue
		}
		start := logStart{id, h.LocalLogStart(topic.Partitions[id.partition])}
		if g.isNews(start) && g.storedOffset(id).Offset < int64(start.offset) {
			m.propose(h, &command{kind: kindPrune, logStart: start}) // if raft drops it, it drops the commit too
		}
	}
}

// recordLogStart counts the losses of all groups. It is no change of a group, and does not postpone its expiry.
func (s *state) recordLogStart(start logStart) (events []loss.Event) {
	for _, g := range s.groups {
		if !g.isNews(start) {
			continue
		}
		committed := g.storedOffset(start.partitionID).Offset
		from := max(model.Offset(max(committed, 0)), g.logStarts[start.partitionID])
		g.setLogStart(start)
		if committed < 0 || from >= start.offset {
			continue
		}
		// A consumer may have read beyond its commit, so the count is always an upper bound.
		event := loss.Event{Reader: fmt.Sprintf("consumer group %q", g.Name), Topic: start.topic,
			Partition: start.partition, From: from, To: start.offset, Count: uint64(start.offset - from), AtMost: true}
		g.losses.Add(&event, s.clock.Aged)
		events = append(events, event)
	}
	return events
}

func (g *consumerGroup) setLogStart(start logStart) {
	if g.logStarts == nil {
		g.logStarts = map[partitionID]model.Offset{}
	}
	g.logStarts[start.partitionID] = start.offset
}

// codeLosses codes the losses, of version7.
func (g *consumerGroup) codeLosses(c *wire.Codec) {
	g.losses.Code(c)
	for i := range g.offsets {
		id := idOf(&g.offsets[i])
		offset := g.logStarts[id]
		wire.Uint(c, &offset)
		if c.Decoding && offset > 0 {
			g.setLogStart(logStart{id, offset})
		}
	}
}

// age returns the time of the age clock that an entry would have now. The log's clock moves only with entries.
func (m *Machine) age(h group.Host) model.Wall {
	clock := m.lead.clock
	clock.Move(m.lead.source.Stamp(group.ReadClocks(h), &clock))
	return clock.Aged
}

// Lost returns how many messages a group has lost, as this replica has it.
func (m *Machine) Lost(name string) uint64 {
	g, _ := m.state.group(name)
	return g.losses.Count
}

// EachLoss calls f for each group that has lost messages, as long as this replica leads.
func (m *Machine) EachLoss(h group.Host, f func(name string, losses call.LostMessages)) {
	for _, g := range m.state.groups {
		if m.lead != nil && g.losses.Count > 0 {
			f(g.Name, g.losses.Describe(m.age(h)))
		}
	}
}
