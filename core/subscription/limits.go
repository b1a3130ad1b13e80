package subscription

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// limitPrefix begins call.CursorState.Waits when a limit stops delivery. The limit's name
// and a colon follow.
const limitPrefix = call.LimitPrefix

// limit is a limit that can stop delivery in a partition.
type limit int

const (
	limitAckedRanges limit = iota
	limitStateBytes
	limitInFlight
	limitMemberInFlight
	limitWindow
	limitIsolation
	noLimit
)

var limitNames = [noLimit]string{
	"acked_ranges", "coordinator_state", "max_in_flight", "max_in_flight_per_member", "partition_window", "isolation",
}

// refusesAcks reports whether an obstacle is a limit that throttles the acks of messages beyond the cursor.
func refusesAcks(o call.Obstacle) bool {
	return o.Limit == limitNames[limitAckedRanges] || o.Limit == limitNames[limitStateBytes]
}

// LimitCounts counts partitions by the limit that stops their delivery.
type LimitCounts struct{ partitions [noLimit]int }

// All yields the name and count of every limit.
func (c *LimitCounts) All(yield func(name string, partitions int) bool) {
	for i, n := range c.partitions {
		if !yield(limitNames[i], n) {
			return
		}
	}
}

// CountLimits adds this coordinator's partitions to counts if this replica leads.
// Subscriptions without members are skipped.
func (m *Machine) CountLimits(h group.Host, counts *LimitCounts) {
	if m.lead == nil {
		return
	}
	for _, id := range m.state.IDs() {
		st := m.state.Subscription(id)
		if len(st.Members()) == 0 {
			continue
		}
		for _, status := range m.partitionStatuses(h, st) {
			if status.limit != noLimit {
				counts.partitions[status.limit]++
			}
		}
	}
}

// partitionStatuses returns the status of each partition, with the limit that stops its delivery.
func (m *Machine) partitionStatuses(h group.Host, st *state.Subscription) []partitionStatus {
	ls, t := m.lead.subscription(st.ID()), m.terms(h, st.ID())
	limited, out := m.memberLimits(h, st, &t), make([]partitionStatus, len(st.Partitions()))
	for p := range st.Partitions() {
		part, status := &st.Partitions()[p], m.delivery(st).partitionStatus(model.Partition(p), limited, &t)
		switch {
		// These two limits refuse acks while new messages are still delivered, so they have no grace period.
		case len(part.Acked()) >= m.config.MaxAhead:
			status.limit = limitAckedRanges
		case len(part.Acked()) >= fewAhead && m.weight.bytes > m.config.StateBytes:
			status.limit = limitStateBytes
		case h.Now() < status.deliveredAt.Add(limitGrace) && ls.emptyAt < status.deliveredAt:
			status.limit = noLimit
		}
		out[p] = status
	}
	return out
}

// memberLimits has the members that cannot take more messages.
type memberLimits map[model.MemberID]limit

func (m *Machine) memberLimits(h group.Host, st *state.Subscription, t *terms) memberLimits {
	out, total := memberLimits{}, uint64(0)
	for i := range st.Members() {
		mb := &st.Members()[i]
		status := m.delivery(st).memberStatus(h, mb)
		total += status.leased
		switch {
		case status.leased >= t.member:
			out[mb.ID()] = limitMemberInFlight
		case status.isolated:
			out[mb.ID()] = limitIsolation
		}
	}
	if t.total != 0 && total >= t.total {
		for _, mb := range st.Members() {
			out[mb.ID()] = limitInFlight
		}
	}
	return out
}

// explain describes a limit for a partition's error. It is empty for noLimit.
func (m *Machine) explain(l limit, p *state.Partition, t *terms) string {
	var text string
	switch l {
	case noLimit:
		return ""
	case limitAckedRanges:
		text = fmt.Sprintf("%d ranges are acknowledged ahead of the cursor; acknowledge offset %d",
			len(p.Acked()), p.Cursor())
	case limitStateBytes:
		text = fmt.Sprintf("the coordinator's state exceeds %d bytes, which allows %d acknowledged ranges per partition; "+
			"acknowledge offset %d or delete snapshots", m.config.StateBytes, fewAhead, p.Cursor())
	case limitInFlight:
		text = fmt.Sprintf("the subscription has %d unacknowledged messages; acknowledge some or raise the limit", t.total)
	case limitMemberInFlight:
		text = fmt.Sprintf("each member that reads this partition has %d unacknowledged messages; "+
			"acknowledge some or raise the limit", t.member)
	case limitWindow:
		leased := int(p.Leased())
		text = fmt.Sprintf("a partition tracks at most %d messages: %d are leased, %d wait for their key and %d have "+
			"failed attempts; acknowledge some", state.MaxFailed, leased, p.Leases().Len()-leased, len(p.Failed()))
	case limitIsolation:
		text = "after a crash or an expired lease, a member gets one message at a time; acknowledge or nack the leased ones"
	}
	return limitPrefix + limitNames[l] + ": " + text
}

// A follower that is far behind gets the whole state in one message, and keeps it in
// one record of its journal: neither takes more than 64 MiB. What grows without
// bound by each partition's own limit is what is kept ahead of the cursors; beyond
// StateBytes a partition may have but fewAhead ranges there: enough for consumers that
// ack about in order, as those do that make room again.

// fewAhead is how many ranges a partition may always have ahead of its cursor.
const fewAhead = 100

// weight says how much a machine's state takes, as it was lately.
type weight struct {
	bytes int // of the state when it was last encoded
	since int // bytes of entries applied after that
	at    model.Mono
}

// full says whether the state has its limit. To encode it takes time, so that is done
// anew only when it may have grown by a quarter, or by a sixteenth of the limit; and
// once a second while it is full, for whoever waits for room.
func (m *Machine) full(h group.Host) bool {
	w, limit := &m.weight, m.config.StateBytes
	grown := w.since > max(w.bytes/4, limit/16)
	if grown || w.bytes > limit && w.since > 0 && h.Now() >= w.at.Add(state.HolesRetry) {
		*w = weight{bytes: len(m.state.Encode(state.Groups{})), at: h.Now()}
	}
	return w.bytes > limit
}

// aheadLimit is how many ranges a partition may have ahead of its cursor. The entry
// carries it, since only the leader judges.
func (m *Machine) aheadLimit(h group.Host) uint32 {
	if m.full(h) {
		h.Probe(probe.StateFull)
		return uint32(min(fewAhead, m.config.MaxAhead))
	}
	return uint32(m.config.MaxAhead)
}

func (m *Machine) tooFull() *model.Error {
	return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, state.HolesRetry,
		"the coordinator is full, with %d bytes of out-of-order acks and cursors; acknowledge earlier messages, "+
			"or delete snapshots", m.weight.bytes)
}
