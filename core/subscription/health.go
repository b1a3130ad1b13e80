package subscription

import (
	"cmp"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

func (m *Machine) finishDescribe(h group.Host, w *wait, st *state.Subscription, ls *leadSubscription) {
	t := m.terms(h, st.ID())
	resp := &call.Description{Generation: st.Generation()}
	if t.unused > 0 && len(st.Members()) == 0 {
		resp.ExpiresIn = max(1, t.unused-m.unused(h, st))
	}
	for i := range st.Members() {
		mb := &st.Members()[i]
		status := m.delivery(st).memberStatus(h, mb)
		member := call.MemberState{ID: mb.ID(), Static: mb.Static(), Partitions: slices.Clone(status.partitions),
			Leased: status.leased}
		if s := ls.sessions[mb.ID()]; s != nil {
			member.IdleFor = int64(h.Now().Sub(s.heard))
		}
		resp.Members = append(resp.Members, member)
	}
	for i, status := range m.partitionStatuses(h, st) {
		p, part := model.Partition(i), &st.Partitions()[i]
		cursor := call.CursorState{Partition: p, Cursor: part.Cursor(), Owner: part.Owner(), Fence: part.Fence(),
			Leased: status.leased, Returned: part.Returned()}
		cursor.Obstacle, cursor.Waits = m.scope(st).obstacle(h, p, status.limit, &t)
		resp.Cursors = append(resp.Cursors, cursor)
	}
	m.scope(st).describeHealth(h, resp, &t)
	m.scope(st).describeLosses(h, resp)
	m.scope(st).describeOutcomes(h, resp, &t)
	if req, ok := w.req.(*call.Describe); ok && req.GivenUp {
		resp.GivenUp = st.GivenUp()
	}
	m.finish(h, w, resp, nil)
}

// obstacle returns what holds up a partition's delivery, and its text for call.CursorState.Waits.
func (s scope) obstacle(h group.Host, p model.Partition, l limit, t *terms) (call.Obstacle, string) {
	part := s.st.Partition(p)
	if text := cmp.Or(s.m.waits(h, s.st, s.ls.burials[p]), s.ls.describeSlowRead(h, s.st, p)); text != "" {
		return call.Obstacle{Kind: call.ObstacleFault}, text
	}
	if l != noLimit {
		return call.Obstacle{Kind: call.ObstacleLimit, Limit: limitNames[l]}, s.m.explain(l, part, t)
	}
	until := s.noted(p).delayEnd(part.Cursor())
	if until <= h.Now() {
		return call.Obstacle{}, ""
	}
	delay := until.Sub(h.Now())
	return call.Obstacle{Kind: call.ObstacleDelay, Delay: delay}, call.DelayPrefix + delay.String()
}

// View is a subscription's replicated state, to look at: a copy.
type View struct {
	Ref        string
	Topic      model.TopicID
	Shared     bool
	Generation model.Generation
	Lost       uint64          // messages that retention deleted before they were acknowledged
	Returned   uint64          // deliveries that ended without an ack
	Held       int             // pulls that wait for something to get, at the leader
	Members    []MemberView    // by id
	Partitions []PartitionView // by number

	Failed        []FailedView // by partition and offset
	IsBreakerOpen bool
	GivenUp       []call.GivenUp // by partition; nil if there are none
	Discarded     uint64         // by skips
}

// FailedView is an unacknowledged message that has failed.
type FailedView struct {
	call.PartitionOffset
	Attempts  uint32
	IsGivenUp bool // by its consumer or an operator, whatever its attempts
}

// MemberView is one member's.
type MemberView struct {
	ID     model.MemberID
	Static bool
	Joined uint64 // its number among all that ever joined
	Leased uint64 // shared: messages that are out with it
}

// PartitionView is one partition's. (partition, Fence) never has two owners.
type PartitionView struct {
	Cursor model.Offset
	Owner  model.MemberID // empty: none
	Fence  model.Generation
	Acked  uint64 // messages acknowledged ahead of the cursor
}

// Each shows every subscription, by id, on any replica.
func (m *Machine) Each(f func(id model.SubscriptionID, v View)) {
	for _, id := range m.state.IDs() {
		s := m.state.Subscription(id)
		v := View{Ref: s.Ref(), Topic: s.Topic(), Shared: s.Shared(), Generation: s.Generation(),
			Members: make([]MemberView, 0, len(s.Members())), Partitions: make([]PartitionView, 0, len(s.Partitions()))}
		for _, mb := range s.Members() {
			own, _ := s.Held(mb.Joined())
			v.Members = append(v.Members, MemberView{mb.ID(), mb.Static(), mb.Joined(), own})
		}
		for n, p := range s.Partitions() {
			for _, f := range p.Failed() {
				at := call.PartitionOffset{Partition: model.Partition(n), Offset: f.Offset()}
				v.Failed = append(v.Failed, FailedView{at, f.Attempts(), f.Cause() >= state.CauseRejected})
			}
			v.Returned += p.Returned()
			v.Partitions = append(v.Partitions, PartitionView{p.Cursor(), p.Owner(), p.Fence(),
				p.Acked().Within(p.Cursor(), math.MaxUint64)})
		}
		v.IsBreakerOpen = s.Breaker().Unproven >= call.BreakerBudget
		v.Held = m.held(id)
		v.Lost = s.Losses().Count
		v.Discarded = s.DiscardedBySkip()
		if s.HasGivenUp() {
			v.GivenUp = s.GivenUp()
		}
		f(id, v)
	}
}

// held counts the pulls that wait for something to get; none where this replica does not lead.
func (m *Machine) held(id model.SubscriptionID) (n int) {
	if m.lead == nil || m.lead.subscriptions[id] == nil {
		return 0
	}
	for _, w := range m.lead.subscriptions[id].lingering {
		if _, pull := w.req.(*call.Grant); pull && !w.gone {
			n++
		}
	}
	return n
}

// Successes counts the acks of unacknowledged messages that this leader has received, and the skips that have
// closed the breaker. It is 0 on a follower.
func (m *Machine) Successes(id model.SubscriptionID) uint64 {
	if m.lead == nil || m.lead.subscriptions[id] == nil {
		return 0
	}
	return m.lead.subscriptions[id].successes
}

// SucceededTo returns the end of the highest of those acks in each partition.
func (m *Machine) SucceededTo(id model.SubscriptionID) (ends []model.Offset) {
	for i := range m.lead.subscriptions[id].health.partitions {
		ends = append(ends, m.lead.subscriptions[id].health.partitions[i].succeededTo)
	}
	return ends
}

// Hash is xxhash64 of the snapshot: equal on replicas that applied the same entries.
func (m *Machine) Hash() uint64 { return xxhash.Sum64(m.Snapshot()) }
