package workload

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// The invariants of consumer groups.
const (
	groupAgrees         = "a generation has one protocol and leader and assignment"
	groupAdvances       = "a group's generation never goes back"
	groupFencesCommit   = "only current members commit"
	groupFencesMember   = "a removed member is never served again"
	groupKeepsMember    = "a member that heartbeats is not evicted"
	groupFencesReplaced = "only a replaced member is fenced"
	groupLinearizable   = "committed offsets are linearizable"
	groupSkipsNothing   = "a group skips nothing"
	groupRetries        = "a group's clients get no fatal error"
	groupRestored       = "restored offsets were committed and are in the log"
)

// membershipChecker compares each response with what any client had seen when the request was sent.
type membershipChecker struct {
	group       *groupLoad
	members     []*memberFacts
	generations map[int32]*generationFacts
	highest     int32
	removals    map[string]int // by instance: requests that may end the membership of its process
	// Generations restart when a group is deleted, so they are not compared across a DeleteGroup.
	deletions, openDeletions int
}

type generationFacts struct {
	protocol, leader string
	plan             int
}

// memberFacts has times at which a client received a response; 0: not yet.
type memberFacts struct {
	id, instance    string
	joined, removed time.Duration
	removedBy       string
	invariant       string        // that breaks if the member is served after its removal
	heartbeat       time.Duration // when its last successful one was sent
}

func newMembershipChecker(g *groupLoad) membershipChecker {
	return membershipChecker{group: g, generations: map[int32]*generationFacts{}, removals: map[string]int{}}
}

func (k *membershipChecker) member(id, instance string) *memberFacts {
	i := slices.IndexFunc(k.members, func(m *memberFacts) bool { return m.id == id })
	if i < 0 {
		i, k.members = len(k.members), append(k.members, &memberFacts{id: id, instance: instance})
	}
	return k.members[i]
}

// checkAwaitedAssignment compares two consecutive states of the group. While the leader computes a generation's
// assignment, no member ID may enter that generation: the assignment would have nothing for it.
func (k *membershipChecker) checkAwaitedAssignment(before, now *call.GroupDescription) {
	awaitsAssignment := before.State == call.GroupCompleting && now.State == call.GroupCompleting
	if !awaitsAssignment || before.Generation != now.Generation {
		return
	}
	for _, m := range now.Members {
		if !slices.ContainsFunc(before.Members, func(old call.GroupMember) bool { return old.ID == m.ID }) {
			k.group.run.World.Violate(groupAgrees, "%s entered generation %d after its leader had got the members",
				m.ID, now.Generation)
		}
	}
}

// exchange is a request about the group, with what was known when it was sent.
type exchange struct {
	*membershipChecker
	w          *world.World
	sent       time.Duration
	floor      int32
	deletions  int
	comparable bool // no DeleteGroup overlaps it
}

func (k *membershipChecker) invoke(q call.Client) world.Answer {
	w := k.group.run.World
	x := &exchange{k, w, w.Loop.Now, k.highest, k.deletions, k.openDeletions == 0}
	switch q := q.(type) {
	case *call.DeleteGroup:
		k.deletions, k.openDeletions = k.deletions+1, k.openDeletions+1
	case *call.LeaveGroup:
		k.removals[identity(q.Member, q.Instance)]++
	case *call.JoinGroup:
		if q.Member == "" && q.Instance != "" {
			k.removals[q.Instance]++
		}
	case *call.ConsumerHeartbeat:
		isClassic := func(m *memberFacts) bool { return m.instance == q.Instance }
		if q.Generation == call.JoinEpoch && q.Instance != "" && slices.ContainsFunc(k.members, isClassic) {
			k.removals[q.Instance]++
		}
	}
	return func(result call.ClientResult, err *model.Error) {
		x.comparable = x.comparable && x.deletions == k.deletions
		x.check(q, result, err)
	}
}

func (x *exchange) check(q call.Client, result call.ClientResult, err *model.Error) {
	switch q := q.(type) {
	case *call.JoinGroup:
		if x.accepted(&q.GroupMemberRef, err) {
			x.joined(q, result.(*call.GroupJoined))
		}
	case *call.SyncGroup:
		if x.accepted(&q.GroupMemberRef, err) && !result.(*call.GroupSynced).Pending {
			x.synced(q, result.(*call.GroupSynced))
		}
	case *call.GroupHeartbeat:
		if x.accepted(&q.GroupMemberRef, err) {
			x.served(&q.GroupMemberRef, groupAdvances, "heartbeat").heartbeat = x.sent
		}
	case *call.CommitOffsets:
		if speaksConsumerProtocol(q.Member) {
			return // its ID can return; see ownerChecker
		}
		if q.Member != "" && x.accepted(&q.GroupMemberRef, err) {
			x.served(&q.GroupMemberRef, groupFencesCommit, "commit")
		} else if q.Member == "" && !q.Delete && err == nil {
			x.group.run.probe("group offsets reset")
			x.remove(groupFencesCommit, "a commit from outside the group", func(*memberFacts) bool { return true })
		}
	case *call.LeaveGroup:
		x.remove(groupFencesMember, "a LeaveGroup", func(m *memberFacts) bool {
			return err == nil && (m.id == q.Member || q.Member == "" && m.instance == q.Instance)
		})
	case *call.DeleteGroup:
		if !undecided(err) {
			x.openDeletions--
		}
		if err == nil {
			x.group.run.probe("group deleted")
			x.highest, x.generations = 0, map[int32]*generationFacts{}
			x.remove(groupFencesMember, "a DeleteGroup", func(*memberFacts) bool { return true })
		}
	case *call.GetGroup:
		if found := described(result, err); found != nil {
			x.observe(found.Generation, groupAdvances, "a description")
			x.remove(groupFencesMember, "a description without it", func(m *memberFacts) bool {
				return q.Members && !slices.ContainsFunc(found.Members, func(f call.GroupMember) bool { return f.ID == m.id })
			})
		}
	case *call.ListGroups:
		if err == nil { // the run has no other consumer group
			isShare := func(g call.GroupSummary) bool { return g.Type == call.GroupShare }
			listed := slices.DeleteFunc(slices.Clone(result.(*call.GroupList).Groups), isShare)
			x.observe(append(listed, call.GroupSummary{})[0].Generation, groupAdvances, "a list")
		}
	}
}

// accepted reports whether a member's request succeeded, and checks an eviction that it reveals.
func (x *exchange) accepted(ref *call.GroupMemberRef, err *model.Error) bool {
	if err == nil || ref.Member == "" {
		return err == nil
	}
	code, m := kafka.GroupCode(err), x.member(ref.Member, ref.Instance)
	if code != kafka.UnknownMemberID && code != kafka.FencedInstanceID {
		return false
	}
	// A static member's own first join counts as a removal. A fiftieth allows for clock drift.
	excused := x.removals[identity(m.id, m.instance)] > min(1, len(m.instance))
	if silent := x.w.Loop.Now - m.heartbeat; m.heartbeat > 0 && silent < x.group.session*49/50 && !excused {
		x.w.Violate(groupKeepsMember, "%s got %v only %v after a successful heartbeat", m.id, err, silent)
	}
	x.remove(groupFencesMember, string(err.Reason), func(other *memberFacts) bool { return other == m })
	return false
}

// remove records that the selected members are gone, if they had joined before the request.
func (x *exchange) remove(invariant, by string, selected func(*memberFacts) bool) {
	for _, m := range x.members {
		if m.joined > 0 && m.joined < x.sent && m.removed == 0 && selected(m) {
			m.removed, m.removedBy, m.invariant = x.w.Loop.Now, by, invariant
		}
	}
}

// observe checks a generation that was the current one at some time during the exchange.
func (x *exchange) observe(generation int32, invariant, what string) {
	if !x.comparable {
		return
	}
	if x.highest = max(x.highest, generation); generation < x.floor {
		x.w.Violate(invariant, "%s has generation %d, after generation %d was seen", what, generation, x.floor)
	}
}

// served checks a request that only a member of the current generation may succeed with.
func (x *exchange) served(ref *call.GroupMemberRef, invariant, what string) *memberFacts {
	m := x.member(ref.Member, ref.Instance)
	if m.joined = cmp.Or(m.joined, x.w.Loop.Now); m.removed > 0 && m.removed < x.sent {
		x.w.Violate(m.invariant, "the %s of %s succeeded after %s at %v", what, m.id, m.removedBy, m.removed)
	}
	if !x.group.mayConvert() {
		x.observe(ref.Generation, invariant, "the successful "+what+" of "+m.id)
	}
	return m
}

func (x *exchange) generation(number int32) *generationFacts {
	if !x.comparable {
		return &generationFacts{}
	}
	x.generations[number] = cmp.Or(x.generations[number], &generationFacts{})
	return x.generations[number]
}

func (x *exchange) joined(q *call.JoinGroup, r *call.GroupJoined) {
	if x.member(r.Member, q.Instance); r.Pending {
		return
	}
	m := x.served(&call.GroupMemberRef{Member: r.Member, Instance: q.Instance, Generation: r.Generation},
		groupAdvances, "join")
	x.remove(groupFencesMember, "the join of "+m.id,
		func(old *memberFacts) bool { return old != m && m.instance != "" && old.instance == m.instance })
	if r.Leader == "" && x.group.mayConvert() {
		return // the coordinator assigns
	}
	facts, leader := x.generation(r.Generation), identity(r.Leader, x.member(r.Leader, "").instance)
	facts.protocol, facts.leader = cmp.Or(facts.protocol, r.Protocol), cmp.Or(facts.leader, leader)
	offered := slices.ContainsFunc(q.Protocols, func(p call.NamedBytes) bool { return p.Name == r.Protocol })
	if !offered || facts.protocol != r.Protocol || facts.leader != leader {
		x.w.Violate(groupAgrees, "%s joined with %+v, but the generation has %+v", m.id, r, facts)
	}
}

func (x *exchange) synced(q *call.SyncGroup, r *call.GroupSynced) {
	m, facts := x.served(&q.GroupMemberRef, groupAdvances, "sync"), x.generation(q.Generation)
	a := cmp.Or(x.group.assignmentOf(r.Assignment), &assignment{})
	if a.plan == coordinatorsPlan {
		return
	}
	if facts.plan = cmp.Or(facts.plan, a.plan); a.plan != facts.plan || a.generation != q.Generation ||
		a.member != identity(m.id, m.instance) {
		x.w.Violate(groupAgrees, "%s got %+v in generation %d, which has %+v", m.id, a, q.Generation, facts)
	}
}
