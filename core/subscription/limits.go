package subscription

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

// limitGrace is how long a partition must be without a delivery before a limit is reported,
// unless a pull got an empty response. Busy consumers reach limits briefly all the time.
const limitGrace = time.Second

// LimitPrefix begins call.CursorState.Waits when a limit stops delivery. The limit's name
// and a colon follow.
const LimitPrefix = "limit "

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
	for _, id := range m.state.ids() {
		st := m.state.subscriptions[id]
		if len(st.members) == 0 {
			continue
		}
		for _, l := range m.limits(h, st) {
			if l != noLimit {
				counts.partitions[l]++
			}
		}
	}
}

// limits returns, by partition, the limit that stops delivery.
func (m *Machine) limits(h group.Host, st *subscription) []limit {
	ls, t := m.lead.subscription(st.id), m.terms(h, st.id)
	byOwner := m.memberLimits(h, st, ls, &t)
	out := slices.Repeat([]limit{noLimit}, len(st.partitions))
	for p := range st.partitions {
		part, mem := &st.partitions[p], ls.at(st, model.Partition(p))
		owner, limited := byOwner[part.owner]
		switch {
		case h.Now() < mem.deliveredAt.Add(limitGrace) && ls.emptyAt < mem.deliveredAt:
		case len(part.acked) >= m.config.MaxAhead:
			out[p] = limitAckedRanges
		case len(part.acked) >= fewAhead && m.weight.bytes > m.config.StateBytes:
			out[p] = limitStateBytes
		case limited:
			out[p] = owner
		case st.shared() && part.windowRoom() == 0:
			out[p] = limitWindow
		case !st.shared() && mem.leased >= part.isolationEnd(&t):
			out[p] = limitIsolation
		}
	}
	return out
}

// memberLimits returns the owners that cannot take more messages. Shared partitions have
// the empty owner, which is limited if all members are.
func (m *Machine) memberLimits(
	h group.Host, st *subscription, ls *leadSubscription, t *terms,
) map[model.MemberID]limit {
	out, total := map[model.MemberID]limit{}, uint64(0)
	for i := range st.members {
		mb := &st.members[i]
		held := m.holding(h, st, mb)
		total += held
		switch {
		case held >= t.member:
			out[mb.id] = limitMemberInFlight
		case st.shared() && ls.backlog.isolates(mb.joined):
			out[mb.id] = limitIsolation
		}
	}
	if t.total != 0 && total >= t.total {
		for _, mb := range st.members {
			out[mb.id] = limitInFlight
		}
	}
	if st.shared() && len(out) > 0 && len(out) == len(st.members) {
		out[""] = out[st.members[0].id]
	}
	return out
}

// explain describes a limit for a partition's error. It is empty for noLimit.
func (m *Machine) explain(l limit, p *partition, t *terms) string {
	var text string
	switch l {
	case noLimit:
		return ""
	case limitAckedRanges:
		text = fmt.Sprintf("%d ranges are acknowledged ahead of the cursor; acknowledge offset %d", len(p.acked), p.cursor)
	case limitStateBytes:
		text = fmt.Sprintf("the coordinator's state exceeds %d bytes, which allows %d acknowledged ranges per partition; "+
			"acknowledge offset %d or delete snapshots", m.config.StateBytes, fewAhead, p.cursor)
	case limitInFlight:
		text = fmt.Sprintf("the subscription has %d unacknowledged messages; acknowledge some or raise the limit", t.total)
	case limitMemberInFlight:
		text = fmt.Sprintf("each member that reads this partition has %d unacknowledged messages; "+
			"acknowledge some or raise the limit", t.member)
	case limitWindow:
		leased := int(p.leased())
		text = fmt.Sprintf("a partition tracks at most %d messages: %d are leased, %d wait for their key and %d have "+
			"failed attempts; acknowledge some or add partitions", maxFailed, leased, len(p.slots)-leased, len(p.failed))
	case limitIsolation:
		text = "after a crash or an expired lease, a member gets one message at a time; acknowledge or nack the leased ones"
	}
	return LimitPrefix + limitNames[l] + ": " + text
}
