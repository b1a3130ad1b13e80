package consumergroup

import (
	"bytes"
	"math"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func refuse(reason model.Reason, format string, args ...any) *model.Error {
	return model.Reasoned(model.FailedPrecondition, reason, 0, format, args...)
}

func (g *consumerGroup) rebalancing() *model.Error {
	return refuse(call.ReasonRebalancing, "consumer group %q is rebalancing", g.Name)
}

// sender returns the member that a request names.
func (g *consumerGroup) sender(ref *call.GroupMemberRef) (*member, *model.Error) {
	m := g.member(ref.Member)
	// A request without an ID was not replaced by anyone. librdkafka commits so after its session has timed out,
	// and would take the refusal as fatal.
	hasID := ref.Member != ""
	if holder := g.static(ref.Instance); hasID && holder != nil && holder != m {
		return nil, refuse(call.ReasonFencedInstance, "another member has taken the instance ID %q", ref.Instance)
	}
	known := m != nil && (ref.Instance == "" || m.instance == ref.Instance)
	if !known {
		return nil, refuse(call.ReasonUnknownMember, "consumer group %q has no member %q", g.Name, ref.Member)
	}
	return m, nil
}

// current is sender for a classic request that must be of the current generation.
func (g *consumerGroup) current(ref *call.GroupMemberRef) (*member, *model.Error) {
	m, err := g.sender(ref)
	if err != nil {
		return nil, err
	}
	if !m.isClassic() {
		return nil, g.otherProtocol(m)
	}
	generation := g.Generation
	if m.consumer != nil {
		generation = m.consumer.Epoch
	}
	if ref.Generation != generation {
		return nil, refuse(call.ReasonIllegalGeneration, "consumer group %q has generation %d, not %d",
			g.Name, generation, ref.Generation)
	}
	return m, nil
}

// supports reports whether all classic members but one, which may be nil, offer a protocol.
func (g *consumerGroup) supports(except *member, protocol string) bool {
	return g.find(func(m *member) bool {
		_, ok := m.protocol(protocol)
		return !ok && m != except && m.isClassic()
	}) == nil
}

func (g *consumerGroup) accepts(except *member, protocols []call.NamedBytes) bool {
	return slices.ContainsFunc(protocols, func(p call.NamedBytes) bool { return g.supports(except, p.Name) })
}

// join adds or updates a member. It reports whether the member took a place in the current generation.
func (g *consumerGroup) join(req *call.JoinGroup, l limits) (resumed bool, err *model.Error) {
	if g.Type == call.GroupConsumer && len(g.members) > 0 {
		return false, g.joinMixed(req, l)
	}
	old, err := g.sender(&req.GroupMemberRef)
	if err != nil {
		// Only an ID that the leader has just allocated can enter, so a removed or replaced one never returns.
		if !l.newMember {
			return false, err
		}
		old = g.static(req.Instance) // a static member that has restarted replaces its former self
	}
	m := &member{id: req.Member, instance: req.Instance, clientID: req.ClientID, host: req.Host,
		session: req.SessionTimeout, rebalance: req.RebalanceTimeout, protocols: req.Protocols}
	growth := m.size()
	if old != nil {
		m.instance = old.instance
		m.assignment = old.assignment
		m.evicting = old.evicting && old.id == m.id // a proposed eviction names the old ID
		growth = m.size() - old.size()
	}

	hasOthers := g.find(func(o *member) bool { return o != old }) != nil
	switch {
	case hasOthers && (req.ProtocolType != g.ProtocolType || !g.accepts(old, req.Protocols)):
		return false, refuse(call.ReasonInconsistentProtocol,
			"the members of consumer group %q support none of the offered protocols", g.Name)
	case old == nil && len(g.members) >= l.members:
		return false, refuse(call.ReasonGroupFull, "consumer group %q has its limit of %d members", g.Name, l.members)
	case growth > l.room.bytes:
		return false, l.room.exceeded()
	}

	resumed = old != nil && req.ProtocolType == g.ProtocolType && g.keepsGeneration(old, m)
	g.ProtocolType = req.ProtocolType
	g.forgetConsumers()
	if old == nil {
		g.members = append(g.members, m)
	} else {
		g.members[slices.Index(g.members, old)] = m
		if g.leader == old.id {
			g.leader = m.id
		}
	}
	if !resumed {
		g.rebalance()
		m.joined = true
		g.completeIfJoined()
	}
	return resumed, nil
}

// keepsGeneration reports whether m can replace old without a rebalance.
func (g *consumerGroup) keepsGeneration(old, m *member) bool {
	if old.id == m.id {
		// The member has missed a response, unless it leads a stable group and asks for new assignments.
		stableFollower := g.State == call.GroupStable && g.leader != m.id
		missedResponse := g.State == call.GroupCompleting || stableFollower
		return missedResponse && old.offers(m.protocols)
	}
	// A static member has restarted. Its metadata differs in any case, because that lists its partitions.
	if g.State != call.GroupStable {
		return false // the leader may be computing assignments for the old ID
	}
	sameName := func(a, b call.NamedBytes) bool { return a.Name == b.Name }
	if !slices.EqualFunc(old.protocols, m.protocols, sameName) {
		return false
	}
	if g.ProtocolType != consumerProtocol {
		return true // the metadata is opaque, so there are no topics to compare
	}
	before, _ := old.protocol(g.Protocol)
	after, _ := m.protocol(g.Protocol)
	return slices.Equal(subscribedTopics(before), subscribedTopics(after))
}

func (g *consumerGroup) enter(state call.GroupState) {
	g.initial = g.State == call.GroupEmpty
	g.State = state
	g.round++
}

func (g *consumerGroup) rebalance() {
	if g.State != call.GroupPreparing {
		g.enter(call.GroupPreparing)
	}
}

func (g *consumerGroup) completeIfJoined() {
	allJoined := g.find(func(m *member) bool { return !m.joined }) == nil
	// A group that was empty waits for its timer, because more members may be starting: see initialDelay.
	complete := allJoined && !g.initial
	if complete || len(g.members) == 0 {
		g.nextGeneration()
	}
}

// nextGeneration ends the join phase. Unless the group has no members, one of them has joined.
func (g *consumerGroup) nextGeneration() {
	// It wraps to 1, because a negative generation marks the commit of a nonmember.
	g.Generation = g.Generation%math.MaxInt32 + 1
	if len(g.members) == 0 {
		g.enter(call.GroupEmpty)
		g.leader, g.Protocol = "", ""
		return
	}
	g.enter(call.GroupCompleting)
	// A static member can stay without having joined, but then it would send no assignments.
	if m := g.member(g.leader); m == nil || !m.joined {
		g.leader = g.find(func(m *member) bool { return m.joined }).id
	}
	g.Protocol = g.vote()
	for _, m := range g.members {
		m.joined, m.assignment = false, nil
	}
}

// vote returns the protocol that most members prefer among those that all support.
func (g *consumerGroup) vote() (winner string) {
	// Each protocol that all members support starts with one vote, which marks it as a candidate.
	votes := map[string]int{}
	for _, p := range g.members[0].protocols {
		if g.supports(nil, p.Name) {
			votes[p.Name] = 1
		}
	}
	isCandidate := func(p call.NamedBytes) bool { return votes[p.Name] > 0 }
	for _, m := range g.members {
		// There is a candidate, because join refuses a member that shares no protocol with the others.
		preferred := slices.IndexFunc(m.protocols, isCandidate)
		name := m.protocols[preferred].Name
		votes[name]++
		if votes[name] > votes[winner] {
			winner = name
		}
	}
	return winner
}

// timeOut ends a phase that has lasted too long. Static members keep their places while their sessions last.
func (g *consumerGroup) timeOut() {
	if g.State == call.GroupCompleting {
		g.evict(g.member(g.leader)) // it has sent no assignments
		return
	}
	g.members = slices.DeleteFunc(g.members, func(m *member) bool { return !m.joined && m.instance == "" })
	anyJoined := g.find(func(m *member) bool { return m.joined }) != nil
	if anyJoined || len(g.members) == 0 {
		g.nextGeneration()
	} else {
		// Only absent static members remain, and none of them can lead. A new round restarts the timer.
		g.enter(call.GroupPreparing)
	}
}

func (g *consumerGroup) evict(m *member) {
	if g.Type != call.GroupClassic {
		g.replace(m, nil)
		return
	}
	g.members = slices.DeleteFunc(g.members, func(o *member) bool { return o == m })
	g.rebalance()
	g.completeIfJoined()
}

func (g *consumerGroup) leave(req *call.LeaveGroup) *model.Error {
	m, err := g.sender(&req.GroupMemberRef)
	// An administrator can remove a static member by its instance ID alone.
	if holder := g.static(req.Instance); req.Member == "" && holder != nil {
		m, err = holder, nil
	}
	if err == nil {
		g.evict(m)
	}
	return err
}

// awaitsAssignments reports whether a request is the one that completes the rebalance.
func (g *consumerGroup) awaitsAssignments(req *call.SyncGroup) bool {
	_, err := g.current(&req.GroupMemberRef)
	return err == nil && g.State == call.GroupCompleting && g.leader == req.Member
}

func (g *consumerGroup) assign(req *call.SyncGroup, l limits) *model.Error {
	if !g.awaitsAssignments(req) {
		return nil // the response follows from the state
	}
	assignments := map[string][]byte{}
	growth := 0
	for _, a := range req.Assignments {
		assignments[a.Name] = a.Data
		growth += len(a.Data)
	}
	if growth > l.room.bytes {
		return l.room.exceeded()
	}
	for _, m := range g.members {
		m.assignment = bytes.Clone(assignments[m.id]) // an alias would keep the whole request in memory
	}
	g.enter(call.GroupStable)
	return nil
}

func (g *consumerGroup) describeMembers() (out []call.GroupMember) {
	for _, m := range g.members {
		metadata, _ := m.protocol(g.Protocol)
		described := call.GroupMember{ID: m.id, Instance: m.instance, ClientID: m.clientID, Host: m.host,
			Metadata: metadata, Assignment: m.assignment}
		if m.consumer != nil {
			described.Assignment = g.encodeHeld(m.consumer)
		}
		out = append(out, described)
	}
	return out
}
