package subscription

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/host"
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
		for _, status := range m.partitionStatuses(m.host.Of(h), st) {
			if status.limit != noLimit {
				counts.partitions[status.limit]++
			}
		}
	}
}

// partitionStatuses returns the status of each partition, with the limit that stops its delivery.
func (m *Machine) partitionStatuses(h host.Group, st *subscription) []partitionStatus {
	ls, t := m.lead.subscription(st.id), m.terms(h, st.id)
	limited, out := m.memberLimits(h, st, &t), make([]partitionStatus, len(st.partitions))
	for p := range st.partitions {
		part, status := &st.partitions[p], m.delivery(st).partitionStatus(model.Partition(p), limited, &t)
		switch {
		case h.Now() < status.deliveredAt.Add(limitGrace) && ls.emptyAt < status.deliveredAt:
			status.limit = noLimit
		case len(part.acked) >= m.config.MaxAhead:
			status.limit = limitAckedRanges
		case len(part.acked) >= fewAhead && m.weight.bytes > m.config.StateBytes:
			status.limit = limitStateBytes
		}
		out[p] = status
	}
	return out
}

// memberLimits has the members that cannot take more messages.
type memberLimits map[model.MemberID]limit

func (m *Machine) memberLimits(h host.Group, st *subscription, t *terms) memberLimits {
	out, total := memberLimits{}, uint64(0)
	for i := range st.members {
		mb := &st.members[i]
		status := m.delivery(st).memberStatus(h, mb)
		total += status.leased
		switch {
		case status.leased >= t.member:
			out[mb.id] = limitMemberInFlight
		case status.isolated:
			out[mb.id] = limitIsolation
		}
	}
	if t.total != 0 && total >= t.total {
		for _, mb := range st.members {
			out[mb.id] = limitInFlight
		}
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
