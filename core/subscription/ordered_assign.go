package subscription

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// Ranks of a partition, by how gladly its holder gives it up.
const (
	mayNotGive    = -1 // it must stay for now
	alreadyGiving = 0
	nothingOut    = 1
	muchOut       = 2
	ranks         = 3
)

// plan says which partitions their holders have to give up so that all members
// end with counts that differ by at most one, and how many each member should
// hold then. owners names a member by its place in join order, -1 for none. As
// few as possible move: whoever holds most, and of those who joined last, keeps the
// odd ones. Each gives the partitions of lowest rank first.
func plan(owners []int, members int, rank func(partition int) int) (give []bool, quota []int) {
	give, quota = make([]bool, len(owners)), make([]int, members)
	if members == 0 {
		return give, quota
	}
	held := make([][]int, members)
	for p, m := range owners {
		if m >= 0 {
			held[m] = append(held[m], p)
		}
	}
	order := make([]int, members)
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Or(cmp.Compare(len(held[b]), len(held[a])), cmp.Compare(b, a))
	})
	for i, m := range order {
		quota[m] = len(owners) / members
		if i < len(owners)%members {
			quota[m]++
		}
	}
	for m, parts := range held {
		if len(parts) <= quota[m] {
			continue
		}
		parts = slices.DeleteFunc(slices.Clone(parts), func(p int) bool { return rank(p) == mayNotGive })
		slices.SortStableFunc(parts, func(a, b int) int {
			return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(b, a))
		})
		for _, p := range parts[:min(len(parts), len(held[m])-quota[m])] {
			give[p] = true
		}
	}
	return give, quota
}

// share names a new owner for each free partition, in turn among the members
// below their quota, those with least first, and of them those who joined last:
// when members restart one after the other, they have done so already. Partitions nobody has room for are left out.
func share(owners []int, quota []int, free []int) map[int]int {
	room := make([]int, len(quota))
	copy(room, quota)
	for _, m := range owners {
		if m >= 0 {
			room[m]--
		}
	}
	var takers []int
	for m := range room {
		if room[m] > 0 {
			takers = append(takers, m)
		}
	}
	slices.SortStableFunc(takers, func(a, b int) int {
		return cmp.Or(cmp.Compare(quota[a]-room[a], quota[b]-room[b]), cmp.Compare(b, a))
	})
	to := make(map[int]int, len(free))
	turn := 0
	for _, p := range free {
		if len(takers) == 0 {
			break
		}
		turn %= len(takers)
		m := takers[turn]
		to[p] = m
		if room[m]--; room[m] == 0 {
			takers = slices.Delete(takers, turn, turn+1)
		} else {
			turn++
		}
	}
	return to
}

// assign says which partitions get a new owner now, and marks those that their
// holders have to give up first.
func (d *orderedDelivery) assign(h group.Host) []state.Change {
	now := h.Now()
	t := d.m.terms(h, d.st.ID())
	ackDeadline := t.ack
	members := slices.SortedFunc(slices.Values(d.st.Members()), func(a, b state.Member) int {
		return cmp.Compare(a.Joined(), b.Joined())
	})
	members = slices.DeleteFunc(members, d.givesUpPartitions)
	d.inheriting, d.revoking, d.settleAt = false, false, model.Never
	excluded := d.excludedMembers(members, now, &t)
	members = slices.DeleteFunc(members, func(mb state.Member) bool { return excluded[mb.ID()] })
	index := make(map[model.MemberID]int, len(members))
	for i, mb := range members {
		index[mb.ID()] = i
	}
	owners := make([]int, len(d.st.Partitions()))
	for p := range d.st.Partitions() {
		owners[p] = -1
		if i, stays := index[d.st.Partitions()[p].Owner()]; stays {
			owners[p] = i
		}
	}
	certain := now >= d.m.lead.since.Add(ackDeadline)
	rankOf := func(p int) int {
		r := rank(d.at(model.Partition(p)), &d.st.Partitions()[p], certain)
		return d.calm(p, r, now, t.session)
	}
	give, quota := plan(owners, len(members), rankOf)
	var free []int
	for p := range d.st.Partitions() {
		mem, part := d.at(model.Partition(p)), &d.st.Partitions()[p]
		isExcluded := excluded[part.Owner()]
		if isExcluded {
			give[p] = len(part.Failed()) > 0 && rankOf(p) != mayNotGive
		}
		if !give[p] {
			mem.handover = handover{}
			if owners[p] == -1 && !isExcluded && !d.isKeptByDrain(model.Partition(p)) {
				free = append(free, p)
			}
			d.inheriting = d.inheriting || !certain && mem.inheritedOwner
			continue
		}
		if !mem.isMoving() {
			mem.handover = handover{id: call.HandoverID(h.Rand() | 1), began: now}
			d.activate(model.Partition(p))
		}
		d.revoking = true
		if d.isDrained(model.Partition(p)) || now >= mem.handover.began.Add(ackDeadline) {
			free = append(free, p)
		}
	}
	to := share(owners, quota, free)
	changes := make([]state.Change, 0, len(to))
	for _, p := range slices.Sorted(maps.Keys(to)) {
		changes = append(changes, state.Change{Partition: model.Partition(p), Owner: members[to[p]].ID()})
		if d.st.Partitions()[p].Fence() > 1 { // else nobody ever had it
			d.noteShift(p, now, t.session)
		}
	}
	return changes
}

// excludedMembers returns those that the circuit breaker gives no partitions, unless no other would be left.
func (d *orderedDelivery) excludedMembers(members []state.Member, now model.Mono, t *terms) map[model.MemberID]bool {
	if !t.breaker {
		return nil
	}
	excluded := map[model.MemberID]bool{}
	for _, mb := range members {
		if until := d.ls.breaker.excludedUntil(&d.ls.sessions[mb.ID()].record); now < until {
			excluded[mb.ID()] = true
			d.settleAt = min(d.settleAt, until)
		}
	}
	if len(excluded) == len(members) {
		return nil
	}
	return excluded
}

func (d *orderedDelivery) awaitsMembers() bool { return d.revoking }

// rank says how gladly a partition is given up: one already being given up
// first, then one with nothing outstanding. What an earlier leader delivered is
// not known, so an inherited one stays until its ack deadline has passed.
func rank(mem *partitionMemory, part *state.Partition, certain bool) int {
	switch {
	case mem.inheritedOwner && !certain:
		return mayNotGive
	case mem.isMoving():
		return alreadyGiving
	case mem.out(part) == 0:
		return nothingOut
	}
	return muchOut
}

// maxShifts is how often a partition changes hands within a session timeout before
// it stays where it is, as long as its holder lives: when many members restart at
// once, each of them would otherwise take what the one before has just got.
const maxShifts = 2

// shift is how often a partition changed hands lately. A failover forgets it.
type shift struct {
	count int
	last  model.Mono
}

// shifted counts the changes of hands of which the last is less than a session
// timeout ago.
func (d *orderedDelivery) shifted(p int, now model.Mono, session time.Duration) int {
	if p >= len(d.shifts) || now >= d.shifts[p].last.Add(session) {
		return 0
	}
	return d.shifts[p].count
}

func (d *orderedDelivery) noteShift(p int, now model.Mono, session time.Duration) {
	n := d.shifted(p, now, session)
	for p >= len(d.shifts) {
		d.shifts = append(d.shifts, shift{})
	}
	d.shifts[p] = shift{n + 1, now}
}

// calm ranks a partition that may be given up behind those that changed hands
// less often, and keeps back one that did so too often for now.
func (d *orderedDelivery) calm(p int, rank int, now model.Mono, session time.Duration) int {
	n := d.shifted(p, now, session)
	switch {
	case rank == mayNotGive || rank == alreadyGiving:
		return rank
	case n >= maxShifts:
		d.settleAt = min(d.settleAt, d.shifts[p].last.Add(session))
		return mayNotGive
	}
	return rank + n*ranks
}
