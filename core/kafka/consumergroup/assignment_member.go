package consumergroup

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/wire"
)

// A partition moves from member A to member B in these steps, each of which is a heartbeat:
//
//	A  assigned -> revoking   its target has lost the partition; the response leaves it out, and A keeps its epoch
//	B  waiting                B takes the target's epoch, but not the partition
//	A  revoking -> released   A reports that it no longer owns it, and takes the target's epoch
//	B  waiting -> assigned    the response has the partition
//
// A and B go on with their other partitions throughout.

// assignedMember is a member's progress toward its target. No method changes its lists in place, so a copy is
// independent.
type assignedMember struct {
	Epoch    int32              // of the last target for which it has given up all that it had to
	Previous int32              // the epoch that it still has if the response with Epoch was lost
	Held     []holding          // sorted
	Target   []call.PartitionID // sorted
}

// holding is a partition that a member may be reading.
type holding struct {
	call.PartitionID
	Since    int32 // the member's epoch when it got the partition
	Revoking bool  // the member was told to give it up
}

// memberHoldings is a member's statement of the partitions that it owns.
type memberHoldings struct {
	Given bool               // otherwise it may own all that it holds
	Owned []call.PartitionID // sorted
}

func (r memberHoldings) mayOwn(p call.PartitionID) bool { return !r.Given || contains(r.Owned, p) }

func contains(sorted []call.PartitionID, p call.PartitionID) bool {
	_, found := slices.BinarySearchFunc(sorted, p, call.PartitionID.Compare)
	return found
}

// compareHoldings orders holdings by partition.
func compareHoldings(a, b holding) int { return a.Compare(b.PartitionID) }

// Holding returns the member's holding of a partition.
func (m *assignedMember) Holding(p call.PartitionID) (h holding, isHeld bool) {
	i, found := slices.BinarySearchFunc(m.Held, holding{PartitionID: p}, compareHoldings)
	if !found {
		return h, false
	}
	return m.Held[i], true
}

// Assigned returns the partitions that the member may go on reading.
func (m *assignedMember) Assigned() (assigned []call.PartitionID) {
	for _, h := range m.Held {
		if !h.Revoking {
			assigned = append(assigned, h.PartitionID)
		}
	}
	return assigned
}

// Partitions returns all that the member holds.
func (m *assignedMember) Partitions() (held []call.PartitionID) {
	for _, h := range m.Held {
		held = append(held, h.PartitionID)
	}
	return held
}

// IsRevoking reports whether the member has yet to confirm a revocation.
func (m *assignedMember) IsRevoking() bool {
	return slices.ContainsFunc(m.Held, func(h holding) bool { return h.Revoking })
}

// hasReached reports whether the member holds exactly its target, which has the given epoch.
func (m *assignedMember) hasReached(epoch int32) bool {
	isAssigned := func(h holding, p call.PartitionID) bool { return h.PartitionID == p && !h.Revoking }
	return m.Epoch == epoch && slices.EqualFunc(m.Held, m.Target, isAssigned)
}

// Accepts reports whether a heartbeat with this epoch and report can be the member's.
func (m *assignedMember) Accepts(epoch int32, r memberHoldings) bool {
	if epoch == m.Epoch {
		return true
	}
	isForeign := func(p call.PartitionID) bool {
		_, isHeld := m.Holding(p)
		return !isHeld
	}
	return epoch == m.Previous && r.Given && !slices.ContainsFunc(r.Owned, isForeign)
}

// reconcile takes the steps toward the target, which has the given epoch, that the report and the others allow.
func (m *assignedMember) reconcile(epoch int32, r memberHoldings, others []*assignedMember) {
	if m.hasReached(epoch) {
		return
	}
	ownsRevoked := func(h holding) bool { return h.Revoking && r.mayOwn(h.PartitionID) }
	isRevoked := func(h holding) bool { return h.Revoking }
	if slices.ContainsFunc(m.Held, ownsRevoked) {
		return
	}
	m.Held = slices.DeleteFunc(slices.Clone(m.Held), isRevoked)
	for i := range m.Held {
		m.Held[i].Revoking = !contains(m.Target, m.Held[i].PartitionID)
	}
	if slices.ContainsFunc(m.Held, ownsRevoked) {
		return
	}
	// The member has never had these, or has given them up unasked, as an eager classic member does before it joins.
	m.Held = slices.DeleteFunc(m.Held, isRevoked)
	for _, p := range m.Available(others) {
		m.Held = append(m.Held, holding{PartitionID: p, Since: epoch})
	}
	slices.SortFunc(m.Held, compareHoldings)
	m.Epoch = epoch
}

// Available returns the partitions of the target that no member holds.
func (m *assignedMember) Available(others []*assignedMember) []call.PartitionID {
	available := slices.Clone(m.Target)
	for _, holder := range append([]*assignedMember{m}, others...) {
		available = slices.DeleteFunc(available, func(p call.PartitionID) bool {
			_, isHeld := holder.Holding(p)
			return isHeld
		})
	}
	return available
}

// suspend releases the revoked partitions of a static member whose process has ended, and keeps the others for its
// next one.
func (m *assignedMember) suspend() {
	m.Epoch, m.Previous = call.StaticLeaveEpoch, call.JoinEpoch
	m.Held = slices.DeleteFunc(slices.Clone(m.Held), func(h holding) bool { return h.Revoking })
	for i := range m.Held {
		m.Held[i].Since = call.JoinEpoch // as in Kafka
	}
}

// Code implements wire.Coder.
func (m *assignedMember) Code(c *wire.Codec) {
	wire.Int(c, &m.Epoch)
	wire.Int(c, &m.Previous)
	wire.Slice(c, &m.Held, func(c *wire.Codec, h *holding) {
		call.CodePartitionID(c, &h.PartitionID)
		wire.Int(c, &h.Since)
		c.Bool(&h.Revoking)
	})
	wire.Slice(c, &m.Target, call.CodePartitionID)
}
