package consumergroup

import (
	"maps"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func (g *consumerGroup) commit(req *call.CommitOffsets, l limits) *model.Error {
	// A nonmember can commit only while the group is empty. Running members would overwrite its offsets.
	claimsMembership := req.Member != "" || req.Generation >= 0
	if claimsMembership || len(g.members) > 0 {
		if err := g.checkCommitter(req); err != nil {
			return err
		}
	}
	growth := 0
	for _, o := range req.Offsets {
		if i, ok := slices.BinarySearchFunc(g.offsets, o, compareOffsets); ok {
			growth += max(0, len(o.Metadata)-len(g.offsets[i].Metadata))
		} else {
			growth += offsetBytes + len(o.Metadata)
		}
	}
	if growth > l.room.bytes {
		return l.room.exceeded()
	}
	g.store(req.Offsets, true)
	return nil
}

func (g *consumerGroup) checkCommitter(req *call.CommitOffsets) *model.Error {
	if g.Type == call.GroupConsumer {
		return g.checkEpoch(req)
	}
	if _, err := g.current(&req.GroupMemberRef); err != nil {
		return err
	}
	if g.State == call.GroupCompleting { // the sender does not know its partitions yet
		return g.rebalancing()
	}
	return nil
}

// topicsOf returns the topics that a member reads. One whose metadata cannot be read may use any topic.
func (g *consumerGroup) topicsOf(m *member) (names []string, known bool) {
	if g.Type == call.GroupConsumer {
		names = slices.Clone(m.consumer.subscription.Topics)
		for _, t := range g.byTopic(m.consumer.Target) { // these include the matches of its regular expression
			names = append(names, t.Name)
		}
		return names, true
	}
	if g.ProtocolType != consumerProtocol {
		return nil, false
	}
	names = subscribedTopics(m.protocols[0].Data)
	return names, names != nil
}

// store adds offsets, and replaces existing ones if overwrite is set.
func (g *consumerGroup) store(offsets []call.GroupOffset, overwrite bool) {
	sorted := len(g.offsets)
	for _, o := range slices.Backward(offsets) { // the last offset of a partition wins
		if _, ok := slices.BinarySearchFunc(g.offsets[:sorted], o, compareOffsets); !ok {
			o.Topic = ""
			g.offsets = append(g.offsets, o)
		}
	}
	if len(g.offsets) > sorted {
		slices.SortStableFunc(g.offsets, compareOffsets)
		g.offsets = slices.CompactFunc(g.offsets, func(a, b call.GroupOffset) bool { return compareOffsets(a, b) == 0 })
	}
	if !overwrite {
		return
	}
	for _, o := range offsets {
		i, _ := slices.BinarySearchFunc(g.offsets, o, compareOffsets)
		g.offsets[i].Offset = o.Offset
		g.offsets[i].Metadata = o.Metadata
		g.offsets[i].Epoch = o.Epoch
	}
}

func (g *consumerGroup) deleteOffsets(offsets []call.GroupOffset) *model.Error {
	named := map[string]bool{}
	for _, o := range offsets {
		named[o.Topic] = true
	}
	for _, m := range g.members {
		topics, known := g.topicsOf(m)
		if !known || slices.ContainsFunc(topics, func(t string) bool { return named[t] }) {
			return refuse(call.ReasonGroupInUse, "member %q of consumer group %q uses the topic", m.id, g.Name)
		}
	}
	slices.SortFunc(offsets, compareOffsets)
	g.removeOffsets(offsets)
	return nil
}

// removeOffsets takes sorted offsets.
func (g *consumerGroup) removeOffsets(offsets []call.GroupOffset) {
	g.offsets = slices.DeleteFunc(g.offsets, func(o call.GroupOffset) bool {
		_, found := slices.BinarySearchFunc(offsets, o, compareOffsets)
		return found
	})
	g.forgetRemovedOffsets()
}

// forgetRemovedOffsets drops the state that a snapshot has only with its offset.
func (g *consumerGroup) forgetRemovedOffsets() {
	maps.DeleteFunc(g.logStarts, func(id partitionID, _ model.Offset) bool { return g.storedOffset(id) == nil })
	maps.DeleteFunc(g.changes, func(id partitionID, _ offsetChange) bool { return g.storedOffset(id) == nil })
	if g.uses != nil {
		maps.DeleteFunc(g.uses.lastUse, func(id partitionID, _ model.Wall) bool { return g.storedOffset(id) == nil })
	}
}

// Backup adds the groups' offsets to a coordinator's manifest. The result shares memory with the machine.
func (m *Machine) Backup(to *call.CoordinatorBackup) {
	to.Imported = m.state.imported
	for _, g := range m.state.groups {
		if len(g.offsets) > 0 {
			to.Groups = append(to.Groups, call.ImportGroup{Name: g.Name, ProtocolType: g.ProtocolType, Offsets: g.offsets})
		}
	}
}
