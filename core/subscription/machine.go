package subscription

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/kafka/consumergroup"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// Config is one coordinator's. Apply reads none of it.
type Config struct {
	Group      model.GroupID // this coordinator's own
	MaxMembers int           // per subscription; 0: 1,000
	Waiting    int           // requests held at once; 0: 4,096
	Unpack     batch.Unpack  // for dead letters out of packed batches; nil: they wait
	MaxAhead   int           // ranges acknowledged ahead of a partition's cursor; 0: 100,000
	StateBytes int           // of the whole state, then little more is kept ahead of cursors; 0: 32 MiB
	GroupBytes int           // of the consumer groups; 0: half of StateBytes
}

// Machine is one coordinator group.
type Machine struct {
	config Config
	state  *state.State `snapshot:"+"`
	weight weight
	lead   *lead // nil: not leading
	// lastAsk numbers asks of other groups over all leaderships of this replica.
	lastAsk  uint64
	lastSeek lastSeek
	notes    notes

	deadLetters [len(causeNames)]uint64 // completed by this replica as the leader

	groups     *consumergroup.Machine `snapshot:"+"`
	groupsHost groupsHost
}

var (
	_ group.Machine = (*Machine)(nil)
	_ group.Asker   = (*Machine)(nil)
)

// New makes an empty coordinator.
func New(config Config) *Machine {
	if config.MaxMembers == 0 {
		config.MaxMembers = 1000
	}
	if config.Waiting == 0 {
		config.Waiting = 4096
	}
	if config.MaxAhead == 0 {
		config.MaxAhead = 100_000
	}
	if config.StateBytes == 0 {
		config.StateBytes = 32 << 20
	}
	if config.GroupBytes == 0 {
		config.GroupBytes = max(config.StateBytes/2, 64<<10)
	}
	groups := consumergroup.New(consumergroup.Config{MaxMembers: config.MaxMembers, Waiting: config.Waiting,
		StateBytes: config.GroupBytes})
	return &Machine{config: config, groups: groups, notes: notes{}, state: state.New()}
}

// wait is a request held until something happens.
type wait struct {
	ref    group.Ref
	req    call.Request
	id     model.SubscriptionID // once known
	parked bool                 // in its subscription's list
	// until is when a pull that found nothing to get is answered all the same, and
	// session whose it is. Zero: it has not waited yet.
	until   model.Mono
	session uint64
	holder  model.MemberID // of the messages of a nack, if known
	queued  bool           // behind the reservations of other pulls
	gone    bool           // cancelled or answered: whoever finds it drops it
	said    *said          // the answer, once this replica is sure that it still leads
	// proposed: an entry that carries its effect may be committed.
	proposed bool
	// results are an ack's, by partition named. Those of the entry's items, each
	// at its place, are open until it is applied.
	results []call.AckResult
	items   []state.AckItem
	places  []int
	skipped []call.Range    // by a shared delivery, beyond the cursor; see keepLeases
	shared  *sharedDelivery // of a delivery that waits for a lease entry

	// Of an operator's skip, as of its proposal: the messages whose handlers may run, and the leases that it ends.
	held    []state.Place
	revoked []revokedLease
}

// said is an answer out of a leader's memory.
type said struct {
	resp call.Response
	err  *model.Error
}

// Apply implements group.Machine. An entry this build cannot read is fatal:
// going on without it would make this replica differ from the others.
func (m *Machine) Apply(h group.Host, e group.Entry) {
	if consumergroup.OwnsEntry(e.Data) {
		m.groups.Apply(m.forGroups(h), e)
		return
	}
	cmd, err := state.DecodeEntry(e.Data)
	if err != nil {
		panic(fmt.Sprintf("coordinator group %d: entry %d of term %d: %v", m.config.Group, e.Index, e.Term, err))
	}
	m.weight.since += len(e.Data)
	m.lastSeek.observe(h, cmd.Command)
	out := m.state.Apply(cmd)
	m.notes.update(m.state, &out.Changes)
	if m.lead == nil {
		return
	}
	for i := range out.Losses {
		h.Note(out.Losses[i].Warning(h.Catalog()))
	}
	if m.lead.applied++; cmd.Origin != m.lead.origin {
		return
	}
	if p := m.lead.pending[cmd.Sequence]; p != nil {
		delete(m.lead.pending, cmd.Sequence)
		m.activateChanged(p.command)
		if p.judged != nil {
			m.judgedApplied(h, p.judged, &out.Changes)
		}
		m.applied(h, p, out)
	}
}

// Snapshot implements group.Machine.
func (m *Machine) Snapshot() []byte {
	return m.state.Encode(state.Groups{
		Snapshot:      m.groups.Snapshot(),
		HasOwners:     m.groups.HasOwners(),
		HasEpochs:     m.groups.HasEpochs(),
		HasConsumers:  m.groups.HasConsumers(),
		NeedsVersion7: m.groups.NeedsVersion7(),
		NeedsVersion8: m.groups.NeedsVersion8(),
	})
}

// Restore implements group.Machine.
func (m *Machine) Restore(snapshot []byte) error {
	install, err := m.DecodeSnapshot(snapshot)
	if err == nil {
		install()
	}
	return err
}

// DecodeSnapshot is the part of Restore that may run on another thread. It returns the rest.
func (m *Machine) DecodeSnapshot(snapshot []byte) (install func(), _ error) {
	decoded, groups, err := state.DecodeSnapshot(snapshot)
	if err != nil {
		return nil, fmt.Errorf("coordinator snapshot: %w", err)
	}
	installGroups, err := m.groups.DecodeSnapshot(groups)
	if err != nil {
		return nil, fmt.Errorf("coordinator snapshot: %w", err)
	}
	bytes := len(snapshot) - len(groups)
	return func() {
		assert.That(m.lead == nil, "only a follower installs a snapshot")
		installGroups()
		m.state = decoded
		m.weight = weight{bytes: bytes}
		m.lastSeek.state = seekInSnapshot
		m.notes = notes{}
	}, nil
}

// LeaderStart implements group.Machine. Every member gets its session timeout in full.
func (m *Machine) LeaderStart(h group.Host) {
	m.lead = newLead(h, m.state.Clock())
	m.lastSeek.observe(h, nil)
	for _, id := range m.state.IDs() {
		st, ls := m.state.Subscription(id), m.lead.subscription(id)
		ls.syncSessions(st, h.Now())
		for _, mb := range st.Members() {
			ls.sessions[mb.ID()].inherited = true
		}
		t := m.terms(h, id)
		m.delivery(st).resume(h, &t)
		ls.awaitsSettings = !ls.known
		m.resumeDelays(h, st)
		ls.resumeAt = m.pauseEnd(h, st)
		ls.breaker.follow(h.Now(), st.Breaker().Unproven)
		if resumedAt := m.notes.of(id).resumedAt; resumedAt != 0 {
			ls.health.resumed(h.Now().Add(time.Duration(resumedAt - m.age(h))))
		}
	}
	for _, id := range m.state.IDs() {
		m.settle(h, id)
	}
	m.watch(h)
	m.groups.LeaderStart(m.forGroups(h))
}

// LeaderStop implements group.Machine.
func (m *Machine) LeaderStop(h group.Host) {
	m.groups.LeaderStop(h)
	l := m.lead
	m.lead = nil
	if l == nil {
		return
	}
	for _, ref := range slices.Sorted(maps.Keys(l.waits)) {
		if l.waits[ref].proposed {
			h.Reply(ref, nil, model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, 0,
				"the coordinator lost leadership before the outcome was known; it is safe to retry"))
		} else {
			h.Reply(ref, nil, h.NotLeader())
		}
	}
}

// Handle implements group.Machine.
func (m *Machine) Handle(h group.Host, ref group.Ref, req call.Request) {
	if consumergroup.Serves(req) {
		m.groups.Handle(m.forGroups(h), ref, req)
		return
	}
	if m.lead == nil || !h.Leading() {
		h.Reply(ref, nil, h.NotLeader())
		return
	}
	if len(m.lead.waits) >= m.config.Waiting {
		h.Reply(ref, nil, model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, fullRetry,
			"the coordinator has reached its limit of %d pending requests; try again later", len(m.lead.waits)))
		return
	}
	w := &wait{ref: ref, req: req}
	if news, ok := req.(*call.AnnounceLogStart); ok {
		m.serveLogStart(h, w, news)
		return
	}
	m.serve(h, w)
	if w.parked {
		m.advance(h, w.id)
	}
}

// serve answers a request, or holds it where its next event finds it. It may be
// called again for a parked one and has no effect before it stops parking.
func (m *Machine) serve(h group.Host, w *wait) {
	target := targetOf(w.req)
	if target == nil {
		m.finish(h, w, nil, model.Errorf(model.Unimplemented, "a coordinator does not serve %T", w.req))
		return
	}
	def, err := m.resolve(h, target)
	if err != nil {
		m.finish(h, w, nil, err)
		return
	}
	w.id = def.ID
	ls, st := m.lead.subscription(def.ID), m.state.Subscription(def.ID)
	if st == nil || len(st.Partitions()) < partitionsOf(h, def) || st.Ending() || ls.busy == state.KindExpire {
		m.park(w)
		return
	}
	if err := m.delivery(st).check(h, w.req); err != nil {
		m.finish(h, w, nil, err)
		return
	}
	if ls.health.Due(h.Now()) {
		m.scope(st).observe(h)
	}
	switch req := w.req.(type) {
	case *call.PauseDelivery:
		m.servePause(h, w, st, req)
	case *call.SkipDelivery:
		m.serveSkip(h, w, st, req)
	case *call.Grant:
		m.serveGrant(h, w, st, ls, req)
	case *call.WatchGrant:
		m.serveWatch(h, w, st, ls, req)
	case *call.Deliver:
		m.serveDeliver(h, w, st, ls, req)
	case *call.AckCursors:
		m.serveAck(h, w, st, ls, req)
	case *call.NackCursors:
		m.serveNack(h, w, st, ls, req)
	case *call.ExtendLeases:
		m.serveExtend(h, w, st, ls, req)
	case *call.ExtendUnreadLeases:
		m.serveExtendUnread(h, w, st, req)
	case *call.ReportMember:
		m.serveReport(h, w, st, ls, req)
	case *call.MoveCursors:
		m.serveMove(h, w, st, req)
	case *call.ImportCursors:
		m.hold(w)
		m.proposeFor(h, &state.ImportCommand{SavedCursors: req.Saved}, w)
	case *call.Leave:
		m.serveLeave(h, w, st, ls, req)
	case *call.Heartbeat:
		m.serveHeartbeat(h, w, st, ls, req)
	case *call.KeepCursors:
		m.serveKeep(h, w, st, req)
	case *call.Describe, *call.ListCursors:
		m.hold(w)
		h.ReadIndex(w.ref)
	default:
		assert.That(false, "every request with a target is served")
	}
}

func targetOf(req call.Request) *call.Target {
	switch req := req.(type) {
	case *call.Grant:
		return &req.Target
	case *call.WatchGrant:
		return &req.Target
	case *call.Deliver:
		return &req.Target
	case *call.AckCursors:
		return &req.Target
	case *call.NackCursors:
		return &req.Target
	case *call.ExtendLeases:
		return &req.Target
	case *call.ExtendUnreadLeases:
		return &req.Target
	case *call.ReportMember:
		return &req.Target
	case *call.MoveCursors:
		return &req.Target
	case *call.ImportCursors:
		return &req.Target
	case *call.Leave:
		return &req.Target
	case *call.Heartbeat:
		return &req.Target
	case *call.KeepCursors:
		return &req.Target
	case *call.ListCursors:
		return &req.Target
	case *call.Describe:
		return &req.Target
	case *call.PauseDelivery:
		return &req.Target
	case *call.SkipDelivery:
		return &req.Target
	}
	return nil
}

// resolve finds the definition a request means.
func (m *Machine) resolve(h group.Host, t *call.Target) (*model.Subscription, *model.Error) {
	catalog := h.Catalog()
	def, ok := catalog.Subscription(t.Subscription)
	stale := func() *model.Error {
		return model.Reasoned(model.Unavailable, model.ReasonStaleMap, commitTime,
			"the coordinator has metadata version %d, but the request used version %d; try again",
			catalog.Version(), t.MapVersion)
	}
	if !ok {
		if _, _, err := model.SplitRef("subscription", t.Subscription); err != nil {
			return nil, err
		}
		if t.MapVersion > catalog.Version() {
			return nil, stale()
		}
		return nil, model.Errorf(model.NotFound, "there is no subscription %q", t.Subscription)
	}
	if def.Coordinator != m.config.Group || m.state.Subscription(def.ID) == nil && catalog.Version() < m.state.Dropped() {
		return nil, stale()
	}
	return def, nil
}

// partitionsOf is how many partitions a definition covers by now.
func partitionsOf(h group.Host, def *model.Subscription) int {
	n := len(def.StartsAt)
	if topic, ok := h.Catalog().TopicByID(def.Topic); ok {
		n = max(n, len(topic.Partitions))
	}
	return n
}

// hold keeps a request until its event; park until the subscription's next
// structural command.
func (m *Machine) hold(w *wait) { m.lead.waits[w.ref] = w }

func (m *Machine) park(w *wait) {
	m.hold(w)
	w.parked = true
	ls := m.lead.subscription(w.id)
	ls.parked = append(ls.parked, w)
}

func (m *Machine) finish(h group.Host, w *wait, resp call.Response, err *model.Error) {
	if w.gone {
		return
	}
	w.gone = true
	delete(m.lead.waits, w.ref)
	// Only the request still knows the name of a subscription that was deleted while it waited.
	if wasDeleted := err != nil && err.Code == model.NotFound && *err == *state.Gone(w.id); wasDeleted {
		err = model.Errorf(model.NotFound, "subscription %s was deleted", targetOf(w.req).Subscription)
	}
	h.Reply(w.ref, resp, err)
}

// confirm answers what this leader decides by itself, without an entry, after a
// ReadIndex: one that was deposed without knowing would refuse for good what its
// successor takes, or has taken, and keep alive a session that ends elsewhere.
func (m *Machine) confirm(h group.Host, w *wait, resp call.Response, err *model.Error) {
	w.said = &said{resp, err}
	m.hold(w)
	h.ReadIndex(w.ref)
}

// Cancel implements group.Machine.
func (m *Machine) Cancel(h group.Host, ref group.Ref) {
	if m.lead == nil {
		return
	}
	w := m.lead.waits[ref]
	if w == nil {
		m.groups.Cancel(h, ref)
		return
	}
	w.gone = true
	delete(m.lead.waits, ref)
	same := func(o *wait) bool { return o == w }
	m.lead.acks = slices.DeleteFunc(m.lead.acks, same)
	m.lead.leases = slices.DeleteFunc(m.lead.leases, same)
	if ls := m.lead.subscriptions[w.id]; ls != nil {
		ls.parked = slices.DeleteFunc(ls.parked, same)
		m.lead.lingering -= len(ls.lingering)
		ls.lingering = slices.DeleteFunc(ls.lingering, same)
		m.lead.lingering += len(ls.lingering)
	}
}

// ReadIndexDone implements group.Machine.
func (m *Machine) ReadIndexDone(h group.Host, ref group.Ref) {
	if m.lead == nil || m.lead.waits[ref] == nil {
		m.groups.ReadIndexDone(m.forGroups(h), ref)
		return
	}
	w := m.lead.waits[ref]
	if w.said != nil {
		m.finish(h, w, w.said.resp, w.said.err)
		return
	}
	st, ls := m.state.Subscription(w.id), m.lead.subscriptions[w.id]
	if st == nil || ls == nil {
		m.finish(h, w, nil, state.Gone(w.id))
		return
	}
	switch req := w.req.(type) {
	case *call.Deliver:
		m.delivery(st).finishDeliver(h, w, req)
	case *call.Describe:
		m.finishDescribe(h, w, st, ls)
	case *call.ListCursors:
		m.finishList(h, w, st)
	}
}

// ReadDone implements group.Machine; a coordinator reads no batches.
func (m *Machine) ReadDone(group.Host, uint64, []byte, *model.Error) {}

// CatalogChanged implements group.Machine: partitions may have come, or
// subscriptions gone.
func (m *Machine) CatalogChanged(h group.Host) {
	if m.lead == nil {
		return
	}
	for _, id := range m.state.IDs() {
		m.advance(h, id)
	}
	m.watch(h)
	m.groups.CatalogChanged(m.forGroups(h))
}

// SubscriptionsChanged is CatalogChanged for a change that concerns only the given subscriptions, of any coordinator.
func (m *Machine) SubscriptionsChanged(h group.Host, ids []model.SubscriptionID) {
	if m.lead == nil {
		return
	}
	if m.lead.catalogWasBehind {
		m.CatalogChanged(h)
		return
	}
	for _, id := range ids {
		if m.state.Subscription(id) != nil {
			m.advance(h, id)
		} else if def, ok := h.Catalog().SubscriptionByID(id); ok {
			m.watchOne(h, def)
		}
	}
	m.groups.CatalogChanged(m.forGroups(h))
}

// Tick implements group.Machine.
func (m *Machine) Tick(h group.Host) {
	l := m.lead
	if l == nil {
		return
	}
	l.wakeAt = model.Never
	m.groups.Tick(m.forGroups(h))
	for _, id := range l.ids() {
		ls := l.subscriptions[id]
		if st := m.state.Subscription(id); st != nil && ls.nextDeadline <= h.Now() {
			m.delivery(st).expire(h)
			m.bury(h, st, ls)
			m.wake(h, id)
		}
		switch {
		case ls.nextDeadline > h.Now():
			m.note(h, ls.nextDeadline)
		case ls.busy == 0:
			m.settle(h, id)
		default:
			m.noteDeadline(h, id)
		}
	}
}
