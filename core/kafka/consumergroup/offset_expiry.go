package consumergroup

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file expires single offsets of a group that goes on. The rules are Kafka's:
//
//	The group                                   An offset expires offsetRetention after
//	has members, none subscribed to its topic   its last use
//	has no members                              its last use, and after the last member has left
//	has members whose topics are not known      never
//
// In Kafka, only a commit is a use. An old offset of a quiet topic can then expire while its only subscriber restarts.
// Here a subscription is a use too. The leader records it with a sweep, the entry that also deletes expired offsets.

const (
	// renewAfter is the age at which a sweep renews the offset of a subscribed topic.
	renewAfter = 24 * time.Hour
	// sweepRetry is the time until the next look, after one that could not decide or has proposed a sweep.
	sweepRetry = time.Minute
)

// offsetUses has the times from which a group's offsets age, by the age clock.
type offsetUses struct {
	lastUse    map[partitionID]model.Wall // of each offset
	lastMember model.Wall                 // the last change before or after which the group had a member
}

// startAging begins to record uses. No earlier one is later than the group's last change.
func (g *consumerGroup) startAging() {
	if g.uses != nil {
		return
	}
	g.uses = &offsetUses{lastUse: map[partitionID]model.Wall{}, lastMember: g.active}
	g.recordUse(g.offsets, g.active)
}

func (g *consumerGroup) recordUse(offsets []call.GroupOffset, now model.Wall) {
	for i := range offsets {
		g.uses.lastUse[idOf(&offsets[i])] = now
	}
}

// recordUses follows a request or timer that has changed the group.
func (g *consumerGroup) recordUses(req call.Request, hadMembers bool, now model.Wall) {
	if g.uses == nil {
		return
	}
	if hadMembers || len(g.members) > 0 {
		g.uses.lastMember = now
	}
	g.recordUse(offsetsStoredBy(req), now)
}

func offsetsStoredBy(req call.Request) []call.GroupOffset {
	switch req := req.(type) {
	case *call.CommitOffsets:
		if !req.Delete {
			return req.Offsets
		}
	case *call.ImportGroup:
		return req.Offsets
	}
	return nil
}

// unusedFor returns the age of an offset.
func (g *consumerGroup) unusedFor(o *call.GroupOffset, now model.Wall) time.Duration {
	if g.uses == nil {
		return time.Duration(now - g.active)
	}
	since := g.uses.lastUse[idOf(o)]
	if len(g.members) == 0 {
		since = max(since, g.uses.lastMember)
	}
	return time.Duration(now - since)
}

// subscriptions returns the names of the members' topics, or false if some are not known.
func (g *consumerGroup) subscriptions() (names map[string]bool, known bool) {
	// A classic member may be about to join with other topics, and regular expressions are resolved with the targets.
	if g.inRebalance() || g.State == call.GroupAssigning {
		return nil, false
	}
	names = map[string]bool{}
	for _, m := range g.members {
		topics, known := g.topicsOf(m)
		if !known {
			return nil, false
		}
		for _, name := range topics {
			names[name] = true
		}
	}
	return names, true
}

// planSweep returns what a sweep of some topics, which are sorted by ID, would change.
func (g *consumerGroup) planSweep(topics []namedTopic, now model.Wall) (renewed, expired []call.GroupOffset) {
	subscribed, known := g.subscriptions()
	if !known {
		return nil, nil
	}
	for _, o := range g.offsets {
		i, isNamed := slices.BinarySearchFunc(topics, namedTopic{id: o.TopicID}, compareNamedTopics)
		if !isNamed {
			continue
		}
		isSubscribed, age := subscribed[topics[i].name], g.unusedFor(&o, now)
		switch {
		case isSubscribed && age >= renewAfter:
			renewed = append(renewed, o)
		case !isSubscribed && age >= offsetRetention:
			expired = append(expired, o)
		}
	}
	return renewed, expired
}

// sweep applies a sweep. It is no change of the group, and does not postpone its expiry.
func (s *state) sweep(g *consumerGroup, topics []namedTopic) {
	g.startAging()
	renewed, expired := g.planSweep(topics, s.clock.Aged)
	g.recordUse(renewed, s.clock.Aged)
	s.charge(g.owner, -g.size())
	g.removeOffsets(expired)
	s.charge(g.owner, g.size())
}

// proposeSweep proposes a sweep if that would change the group, and sets the time of the next look.
func (m *Machine) proposeSweep(h group.Host, g *consumerGroup) {
	g.timers.sweepAt = h.Now().Add(sweepRetry)
	catalog := h.Catalog()
	goesAsAWhole := len(g.members) == 0 && m.timeToExpiry(h, g) <= 0
	if catalog.Version() < m.state.mapVersion || goesAsAWhole {
		return
	}
	var topics []namedTopic
	for i, o := range g.offsets {
		if i > 0 && g.offsets[i-1].TopicID == o.TopicID {
			continue
		}
		if t, exists := catalog.TopicByID(o.TopicID); exists && !t.Detached {
			topics = append(topics, namedTopic{t.ID, t.Name})
		}
	}
	renewed, expired := g.planSweep(topics, m.age(h))
	if len(renewed)+len(expired) == 0 {
		g.timers.sweepAt = h.Now().Add(g.timeToSweep(m.age(h), true))
		return
	}
	m.propose(h, &command{kind: kindSweep, group: g.Name, namedTopics: topics})
}

// timeToSweep returns when to look at the offsets again, unless the members change. Commits only postpone a sweep.
func (g *consumerGroup) timeToSweep(now model.Wall, hasLooked bool) time.Duration {
	renews := len(g.members) > 0
	left := offsetRetention
	if renews {
		left = renewAfter
	}
	for i := range g.offsets {
		age := g.unusedFor(&g.offsets[i], now)
		// What the last look has neither renewed nor deleted stays so while the members do.
		switch {
		case renews && (age < renewAfter || !hasLooked):
			left = min(left, renewAfter-age)
		case age < offsetRetention || !hasLooked:
			left = min(left, offsetRetention-age)
		}
	}
	return max(left, repeatAfter)
}

// codeUses codes the uses, of version7.
func (g *consumerGroup) codeUses(c *wire.Codec) {
	isAging := g.uses != nil
	c.Bool(&isAging)
	if !isAging {
		return
	}
	g.startAging() // for a decoder
	wire.Int(c, &g.uses.lastMember)
	for i := range g.offsets {
		id := idOf(&g.offsets[i])
		before := g.active - g.uses.lastUse[id] // a much smaller number than the time
		wire.Int(c, &before)
		if c.Decoding {
			g.uses.lastUse[id] = g.active - before
		}
	}
}
