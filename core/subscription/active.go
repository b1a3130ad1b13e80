package subscription

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// The pulls of an ordered member visit only its active partitions:
//
//	inactive -> active   a delivery, a report, a handover or an applied command changes the partition
//	active -> inactive   a grant of its owner finds it idle, and tells the gateway (see call.IdleGrant)
//
// An inactive partition is therefore idle, and its cursor is the one that the gateway knows.

// activePartitions lists them by owner, in ascending order.
type activePartitions struct {
	byOwner    map[model.MemberID][]model.Partition // nil: all partitions are active
	generation model.Generation
}

// isIdle reports whether a partition's grant depends on nothing but its cursor.
func (mem *partitionMemory) isIdle(part notedPartition) bool {
	hasMessagesOut := max(mem.leased, mem.position, mem.reportedEnd) > part.Cursor()
	hasFailures := len(part.Failed()) > 0 || part.notes.isolateTo > part.Cursor() || part.Move() != nil
	return !hasMessagesOut && !hasFailures && len(part.Acked()) == 0 && !mem.isMoving()
}

// activeByOwner includes the partitions without an owner.
func (d *orderedDelivery) activeByOwner() map[model.MemberID][]model.Partition {
	if d.active.byOwner == nil || d.active.generation != d.st.Generation() {
		byOwner := make(map[model.MemberID][]model.Partition, len(d.st.Members())+1)
		for p := range d.st.Partitions() {
			owner := d.st.Partitions()[p].Owner()
			byOwner[owner] = append(byOwner[owner], model.Partition(p))
		}
		d.active = activePartitions{byOwner: byOwner, generation: d.st.Generation()}
	}
	return d.active.byOwner
}

func (d *orderedDelivery) activate(p model.Partition) {
	byOwner, owner := d.activeByOwner(), d.st.Partition(p).Owner()
	if i, isActive := slices.BinarySearch(byOwner[owner], p); !isActive {
		byOwner[owner] = slices.Insert(byOwner[owner], i, p)
	}
}

// deactivateIdle follows a grant.
func (d *orderedDelivery) deactivateIdle(m model.MemberID) {
	byOwner := d.activeByOwner()
	if len(byOwner[m]) == 0 {
		return
	}
	byOwner[m] = slices.DeleteFunc(byOwner[m], func(p model.Partition) bool {
		mem, part := d.at(p), d.noted(p)
		mem.grantedCursor = part.Cursor()
		return mem.isIdle(part)
	})
}

// activateChanged follows an applied command. The others change no idle partition, or else the generation.
func (m *Machine) activateChanged(c state.Command) {
	activate := func(id model.SubscriptionID, p model.Partition) {
		if ls := m.lead.subscriptions[id]; ls != nil && ls.delivery != nil {
			ls.delivery.partitionChanged(p)
		}
	}
	switch c := c.(type) {
	case *state.AckCommand:
		for _, a := range c.Acks {
			for _, item := range a.Items {
				activate(a.ID, item.Partition)
			}
		}
	case *state.SkipCommand:
		for _, to := range c.To {
			activate(c.ID, to.Partition)
		}
	case *state.PassCommand:
		m.activateChanged(&c.Skip)
		for _, passed := range c.Passes {
			activate(c.Skip.ID, passed.Partition)
		}
	case *state.LapseCommand:
		for _, l := range c.Lapses {
			activate(c.ID, l.Partition)
		}
	case *state.NackCommand:
		m.activateChanged(c.Nack)
	case *state.MembersCommand:
		for _, l := range c.Lapses {
			activate(c.ID, l.Partition)
		}
	case *state.SkipMessageCommand:
		activate(c.ID, c.At.Partition)
	case *state.GrowCommand:
		if ls := m.lead.subscriptions[c.ID]; ls != nil && ls.delivery != nil {
			ls.delivery.partitionsAdded()
		}
	}
}

func (d *orderedDelivery) partitionChanged(p model.Partition) {
	if int(p) < len(d.st.Partitions()) {
		d.activate(p)
	}
}

func (d *orderedDelivery) partitionsAdded() { d.active = activePartitions{} }

// beginIdleGrant returns the idle part of a member's next grant, or nil if the grant cannot have one.
func (d *orderedDelivery) beginIdleGrant(h group.Host, req *call.Grant, allowed *allowance, t *terms) *call.IdleGrant {
	s := d.session(req.Member)
	previous := s.grantID
	s.grantID = 0
	// Without room, the pull must wait at the coordinator.
	if !req.Incremental.On || allowed.of(0) == 0 {
		return nil
	}
	isIdle := func(p model.Partition) bool { return d.at(p).isIdle(d.noted(p)) }
	active := d.activeByOwner()[req.Member]
	if len(active) == len(d.ownedBy(req.Member)) && !slices.ContainsFunc(active, isIdle) {
		return nil
	}
	idle := &call.IdleGrant{ID: call.GrantID(h.Rand() | 1), First: s.next}
	// Another generation may have taken partitions from the member.
	if req.Incremental.Base == previous && s.grantGeneration == d.st.Generation() {
		idle.Base = previous
	}
	s.grantID, s.grantGeneration = idle.ID, d.st.Generation()
	return idle
}

// changedSince returns the partitions of a member that an incremental grant does not cover.
func (d *orderedDelivery) changedSince(m model.MemberID, grant call.GrantID) []model.Partition {
	if grant != 0 && grant == d.session(m).grantID {
		return d.activeByOwner()[m]
	}
	return d.ownedBy(m)
}

func (d *orderedDelivery) auditActive(a *audit.Report) {
	if d.active.byOwner == nil || d.active.generation != d.st.Generation() {
		return
	}
	for p := range d.st.Partitions() {
		part := d.noted(model.Partition(p))
		if _, isActive := slices.BinarySearch(d.active.byOwner[part.Owner()], model.Partition(p)); isActive {
			continue
		}
		isUnchanged := p < len(d.partitions) && d.partitions[p].isIdle(part) && d.partitions[p].grantedCursor == part.Cursor()
		a.Require("an inactive partition has not changed since its grant", isUnchanged)
	}
}
