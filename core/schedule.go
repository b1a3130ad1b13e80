package core

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/nodelimit"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
)

// This file is the shard's part in scheduled messages. Their time is the median of the nodes' clocks,
// so a minority of wrong clocks has no effect. Every doubt is resolved toward a later release.

// ClusterTime implements group.Host.
func (m *member) ClusterTime() (model.Wall, bool) {
	c := &m.s.clock
	skews := append(c.peers.skews(), time.Duration(c.steady(c.now)-c.now.Wall))
	slices.Sort(skews)
	known := len(skews) > 1 || len(m.r.Group().Replicas) == 1 && !c.awaitsPeerClocks()
	return c.now.Wall + model.Wall(skews[(len(skews)-1)/2]), known
}

// DelayStart implements gateway.Host.
func (h gateHost) DelayStart() (model.Wall, bool) {
	c := &h.s.clock
	skews := append(c.peers.skews(), max(0, time.Duration(c.steady(c.now)-c.now.Wall)))
	slices.Sort(skews)
	skew := skews[len(skews)/2]
	if c.trusted() {
		return c.now.Wall + model.Wall(max(0, skew)), true
	}
	return c.now.Wall + model.Wall(skew), len(skews) > 2 || len(c.peers.all) == 0
}

// Scheduling implements group.Host.
func (m *member) Scheduling() *nodelimit.Scheduling { return &m.s.scheduling }

// AskThen implements group.Host.
func (m *member) AskThen(g model.GroupID, req call.Request, then func(call.Response, *model.Error)) {
	m.s.ownCalls.startAsk(groupAsk{then: func(resp call.Response, err *model.Error) {
		if !m.gone {
			then(resp, err)
			m.s.runQueue.touch(m)
		}
	}}, g, req)
}

// Schedules calls yield for each topic whose scheduled messages this node releases.
func (s *Shard) Schedules(yield func(topic string, status partition.ScheduleStatus) bool) {
	for _, m := range s.members {
		p, ok := m.partition()
		if !ok {
			continue
		}
		status, leads := p.ScheduleStatus(m)
		if t, ok := m.Catalog().TopicByID(m.g.group.Topic); ok && leads && !yield(t.StagedTopic(), status) {
			return
		}
	}
}
