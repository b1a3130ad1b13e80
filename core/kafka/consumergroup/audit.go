package consumergroup

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/audit"
)

// audit checks more than a snapshot needs to load, and a leader's timers.
func (g *consumerGroup) audit(a *audit.Report, leading bool) {
	ids, instances := map[string]bool{}, map[string]bool{}
	for _, m := range g.members {
		a.Require("member IDs are unique", !ids[m.id])
		a.Require("an instance ID belongs to one member", m.instance == "" || !instances[m.instance])
		ids[m.id], instances[m.instance] = true, true
		if g.State == call.GroupCompleting {
			a.Require("a generation keeps no assignment of an earlier one", len(m.assignment) == 0)
		}
		if leading {
			a.Require("each member of a group has a session", m.expires != 0)
			a.AwaitsEntry("an eviction", m.evicting)
			a.Deadline("the session of a group member", m.expires, 0)
		}
	}
	a.AtMost("measured offsets of a consumer group", len(g.progress.partitions), len(g.offsets))
	if g.uses != nil {
		a.Equal("offsets of a consumer group with a time of use", len(g.uses.lastUse), len(g.offsets))
	}
	if g.changes != nil {
		a.Equal("offsets of a consumer group with a time of change", len(g.changes), len(g.offsets))
	}
	if leading {
		a.Deadline("the offsets of a consumer group", g.timers.sweepAt, 0)
	}
	if g.Type == call.GroupClassic && g.State >= call.GroupCompleting {
		a.Require("all members support the generation's protocol", g.supports(nil, g.Protocol))
	}
	if leading && (g.inRebalance() || g.State == call.GroupEmpty) {
		a.Require("a rebalance or an empty group has a deadline", g.timers.round == g.round && g.timers.deadline != 0)
		a.Deadline("a consumer group", g.timers.deadline, 0)
	}
}
