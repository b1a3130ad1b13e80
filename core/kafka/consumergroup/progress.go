package consumergroup

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file measures a group's commits for core/diagnosis. The leader keeps at most one record per partition.

// A consumer that returns after this long starts with no time charged to it. The diagnosis has reported its
// absence by then. Shorter absences must not reset anything, or a consumer that crashes at one message again and
// again would never count as stuck.
const memberAbsence, selfAssignedAbsence = call.AlarmAfter, call.StuckAfter

// progress is the leader's memory of a group's commits.
type progress struct {
	since          model.Mono // the start of the measurement
	sinceAge       model.Wall // the same time by the age clock
	started        bool
	round          uint64 // of the group, when it was last observed
	rebalanceStart model.Mono
	rebalancing    bool
	awaited        string                             // since rebalanceStart, by a group of the consumer type
	partitions     map[partitionID]*partitionProgress // a missing one has seen no consumer
	uncommitted    map[partitionID]*partitionProgress // those that were assigned and have no offset
	restarts       restarts
}

type partitionID struct {
	topic     model.TopicID
	partition model.Partition
}

func idOf(o *call.GroupOffset) partitionID { return partitionID{o.TopicID, o.Partition} }

// commitSample is a partition's offset at a commit that advanced any partition of its consumer. At any other time, a
// rate would depend on how often the consumer commits. With only the partition's own commits, it would depend on the
// order in which the consumer works through its partitions. The zero value is none.
type commitSample struct {
	at     model.Mono
	offset int64
}

type partitionProgress struct {
	offset                 int64
	changedAt, attendedAt  model.Mono
	samples                [call.LongWindow / call.RateWindow]commitSample // the newest first, a RateWindow apart
	member                 string                                          // empty unless it is assigned
	assigned, selfAssigned bool
	hasReturned            bool // a consumer has come back since the last commit
}

// attend notes that a consumer is there.
func (p *partitionProgress) attend(now model.Mono, absence time.Duration) {
	// Only the first return restarts the measurement, or a consumer that keeps crashing would restart it for ever.
	if !p.assigned && now.Sub(p.attendedAt) >= absence && !p.hasReturned {
		p.restart(now)
		p.hasReturned = true
	}
	p.attendedAt = now
}

func (p *partitionProgress) restart(now model.Mono) {
	p.changedAt = now
	clear(p.samples[:])
}

// commit reports whether the offset has changed.
func (p *partitionProgress) commit(now model.Mono, offset int64) bool {
	if offset == p.offset {
		return false
	}
	if offset < p.offset || p.offset < 0 {
		p.restart(now)
	}
	p.offset = offset
	p.changedAt = now
	p.hasReturned = false
	return true
}

func (p *partitionProgress) needsSample(now model.Mono) bool {
	return p.samples[0].at == 0 || now.Sub(p.samples[0].at) >= call.RateWindow
}

// advance measures from the newest sample that is at least a window older than end, or else from the oldest.
func (p *partitionProgress) advance(end model.Mono, window time.Duration) (out call.Advance) {
	for _, s := range p.samples {
		if s.at != 0 && end.Sub(s.at) >= call.RateWindow && out.Window < window {
			out = call.Advance{Window: end.Sub(s.at), Count: uint64(p.offset - s.offset)}
		}
	}
	return out
}

// sample follows a member's commit. The consumers that assign their own partitions count as one, without a name.
func (p *progress) sample(now model.Mono, member string) {
	for _, record := range p.partitions { // order: the records are independent
		if record.member == member && record.needsSample(now) {
			copy(record.samples[1:], record.samples[:])
			record.samples[0] = commitSample{now, record.offset}
		}
	}
}

// progressOf returns the record of a stored offset.
func (g *consumerGroup) progressOf(o *call.GroupOffset) partitionProgress {
	if record := g.progress.partitions[idOf(o)]; record != nil {
		return *record
	}
	changedAt, _ := g.changeBeforeStart(idOf(o))
	return partitionProgress{offset: o.Offset, changedAt: changedAt, attendedAt: g.progress.since}
}

// changeBeforeStart returns an offset's last change if that has preceded the measurement, and otherwise its start.
func (g *consumerGroup) changeBeforeStart(id partitionID) (at model.Mono, isBefore bool) {
	p := &g.progress
	change, isKnown := g.changes[id]
	if !isKnown || change.at > p.sinceAge {
		return p.since, false
	}
	return p.since.Add(time.Duration(change.at - p.sinceAge)), true
}

// track is like progressOf, for a change of the record.
func (g *consumerGroup) track(o *call.GroupOffset) *partitionProgress {
	p := &g.progress
	if p.partitions == nil {
		p.partitions = map[partitionID]*partitionProgress{}
	}
	if p.partitions[idOf(o)] == nil {
		p.partitions[idOf(o)] = new(g.progressOf(o))
	}
	return p.partitions[idOf(o)]
}

func (g *consumerGroup) storedOffset(id partitionID) *call.GroupOffset {
	i, found := slices.BinarySearchFunc(g.offsets, call.GroupOffset{TopicID: id.topic, Partition: id.partition},
		compareOffsets)
	if !found {
		return nil
	}
	return &g.offsets[i]
}

// observe follows a change of the group's state.
func (g *consumerGroup) observe(h group.Host) {
	p, now := &g.progress, h.Now()
	isSameRound := p.started && p.round == g.round
	if !p.started {
		*p = progress{since: now, sinceAge: g.active, started: true}
	}
	g.observeRestarts(now)
	if isSameRound {
		return
	}
	p.round = g.round
	awaited := ""
	if g.Type == call.GroupConsumer {
		// The other members go on, so a deploy may keep such a group reconciling as long as it waits for none for long.
		awaited = g.awaited()
	}
	if !p.rebalancing || awaited != p.awaited {
		p.rebalanceStart = now
	}
	p.rebalancing, p.awaited = g.State.IsRebalancing(), awaited
	releaseAll(p.partitions, now)
	releaseAll(p.uncommitted, now)
	if !g.hasAssignments() {
		return
	}
	described := &call.GroupDescription{GroupSummary: g.GroupSummary, Members: g.describeMembers()}
	EachAssigned(described, func(member, name string, partition model.Partition) {
		topic, exists := h.Catalog().Topic(name)
		if !exists || int(partition) >= len(topic.Partitions) {
			return
		}
		id := partitionID{topic.ID, partition}
		var record *partitionProgress
		if stored := g.storedOffset(id); stored != nil {
			record = g.track(stored)
		} else {
			record = p.trackUncommitted(id, now)
		}
		record.attend(now, memberAbsence)
		record.assigned = true
		record.member = member
	})
	g.forgetUnusedTopics()
}

// unchangedFor returns the time since a group's last commit or change of members, which every replica knows.
func (m *Machine) unchangedFor(h group.Host, g *consumerGroup) time.Duration {
	return max(0, time.Duration(m.age(h)-g.active))
}

// backdate lets a new leader's measurement begin at the group's last change, or restarts of nodes would hide a group
// that has stopped.
func (g *consumerGroup) backdate(unchanged time.Duration) {
	p := &g.progress
	p.since = p.since.Add(-unchanged)
	for _, records := range []map[partitionID]*partitionProgress{p.partitions, p.uncommitted} {
		for id, record := range records { // order: the records are independent
			record.changedAt, _ = g.changeBeforeStart(id)
		}
	}
}

func releaseAll(records map[partitionID]*partitionProgress, now model.Mono) {
	for _, record := range records { // order: the records are independent
		if record.assigned {
			record.assigned = false
			record.member = ""
			record.attendedAt = now
		}
	}
}

// hasAssignments reports whether the group has members that may be reading.
func (g *consumerGroup) hasAssignments() bool { return len(g.members) > 0 && !g.inRebalance() }

// observeCommit takes a commit that was just applied.
func (g *consumerGroup) observeCommit(now model.Mono, req *call.CommitOffsets) {
	if req.Delete {
		g.forgetDeletedOffsets()
		return
	}
	needsSample := false
	for i := range req.Offsets {
		id := idOf(&req.Offsets[i])
		stored := g.storedOffset(id)
		delete(g.progress.uncommitted, id)
		isNew := g.progress.partitions[id] == nil
		record := g.track(stored)
		record.selfAssigned = req.Member == ""
		if isNew {
			if _, isRepeated := g.changeBeforeStart(id); !isRepeated {
				record.restart(now)
			}
			record.assigned = g.hasAssignments() // only members can commit then
			if record.assigned {
				record.member = req.Member
			}
		}
		record.attend(now, selfAssignedAbsence)
		hasChanged := record.commit(now, stored.Offset)
		needsSample = needsSample || (hasChanged && record.needsSample(now))
	}
	if needsSample {
		g.progress.sample(now, req.Member)
	}
}

func (g *consumerGroup) forgetDeletedOffsets() {
	maps.DeleteFunc(g.progress.partitions, func(id partitionID, _ *partitionProgress) bool {
		return g.storedOffset(id) == nil
	})
	g.forgetUnusedTopics()
}

// isSelfAssigned reports whether the last commit was not a member's. A group without a protocol type has never had one.
func (g *consumerGroup) isSelfAssigned(record partitionProgress) bool {
	return record.selfAssigned || g.ProtocolType == ""
}

// describeProgress adds the measurements to a description.
func (g *consumerGroup) describeProgress(h group.Host, d *call.GroupDescription) {
	now := h.Now()
	d.Health.Now = max(1, h.Wall())
	if g.State.IsRebalancing() {
		d.Health.RebalancingFor = now.Sub(g.progress.rebalanceStart)
		d.Health.Awaited = g.awaited()
	}
	d.Health.Restarts = g.progress.restarts.describe(now)
	lastCommits := map[string]model.Mono{}         // by member
	for _, record := range g.progress.partitions { // order: a maximum
		lastCommits[record.member] = max(lastCommits[record.member], record.changedAt)
	}
	d.Progress = make([]call.OffsetProgress, len(g.offsets))
	for i := range g.offsets {
		o := &g.offsets[i]
		record := g.progressOf(o)
		facts := call.CommitProgress{UnchangedFor: now.Sub(record.changedAt), SelfAssigned: g.isSelfAssigned(record)}
		if !record.assigned {
			facts.UnattendedFor = now.Sub(record.attendedAt)
		}
		short := record.advance(lastCommits[record.member], call.RateWindow)
		facts.Window, facts.Advanced = short.Window, short.Count
		facts.Long = record.advance(lastCommits[record.member], call.LongWindow)
		d.Progress[i] = call.OffsetProgress{TopicID: o.TopicID, Partition: o.Partition, CommitProgress: facts}
	}
}

// awaited returns the first member that a rebalance waits for, or "".
func (g *consumerGroup) awaited() string {
	if g.State == call.GroupCompleting {
		return g.leader
	}
	var absent *member
	if g.Type == call.GroupConsumer {
		isRevoking := func(m *member) bool { return m.consumer.IsRevoking() }
		isBehind := func(m *member) bool { return m.consumer.Epoch != g.assignmentEpoch }
		absent = cmp.Or(g.find(isRevoking), g.find(isBehind))
	} else {
		absent = g.find(func(m *member) bool { return !m.joined })
	}
	if absent == nil {
		return ""
	}
	return absent.id
}
