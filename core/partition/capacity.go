package partition

import (
	"github.com/tapedeck/tapedeck/core/capacity"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

// NoteUsage reports how full a partition is, under its topic's name. Only the leader reports.
func NoteUsage(m *Machine, h group.Host, usage *capacity.Usage) {
	l := m.lead
	if l == nil {
		return
	}
	t, known := h.Catalog().TopicByID(m.cfg.Topic)
	if !known {
		return
	}
	name := t.Name
	if t.IsStaging() {
		name = t.StagedTopic()
	}
	if releaser := l.transfers.releaser; releaser != nil {
		releaser.NoteUsage(name, usage)
	}
	usage.Note(capacity.PartitionMessageIDs, name, int64(m.st.ids.count), int64(m.cfg.Limits.MaxIDs))

	// A table full of ended producers is normal, and makes room by itself. Only recent ones keep a new one out.
	size := int64(m.cfg.Limits.MaxProducers)
	mayBeFullest := float64(len(m.st.producers.byID))/float64(size) > usage[capacity.PartitionProducers].Ratio
	if !mayBeFullest {
		return
	}
	now := l.ages(h)
	var recent int64
	for p := m.st.producers.newest; p != nil && l.silenceOf(p, now) < model.CrowdedExpiry; p = p.older {
		recent++
	}
	usage.Note(capacity.PartitionProducers, name, recent, size)
}
