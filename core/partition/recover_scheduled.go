package partition

import (
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/wire"
)

// hasMorePending reports whether the survivor of a staging partition has every pending message of a newer backup, and
// also some whose records the backup has deleted. A staging log is trimmed within seconds of a release, but the
// released message is saved only when its topic's segment closes. The survivor may thus have the only copy.
func (m *Machine) hasMorePending(h group.Host, b *tier.Backup) bool {
	s := &m.st
	topic, ok := h.Catalog().TopicByID(m.cfg.Topic)
	if !ok || !topic.IsStaging() {
		return false
	}
	if s.evictedBytes > 0 {
		return false // the objects of those records are deleted too
	}
	var saved outbox.State
	if wire.Decode(b.Outbox, &saved) != nil {
		return false // the backup has finished no message
	}
	// The batches of a later transfer can hold messages that the survivor never had.
	sendsOthers := saved.Sending() && saved.Epoch != s.outbox.Epoch
	if sendsOthers || saved.Open.Count(s.next, b.End) > 0 {
		return false
	}
	savedStart := b.End
	if !b.Log.Empty() {
		savedStart = max(b.Log.Start, b.DeletedBelow)
	}
	trimmed := min(savedStart, s.next)
	return s.outbox.Open.Count(0, trimmed) > saved.Open.Count(0, trimmed)
}
