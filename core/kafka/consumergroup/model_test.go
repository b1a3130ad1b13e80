package consumergroup

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Consumers follow Kafka's protocol while any proposal can be refused, late or lost, any request can be canceled,
// and the leader changes. The invariants in doc.go hold. Once the faults end, the running consumers form a group.
func TestGroupAgainstAModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		w.run(w.consumers, rapid.IntRange(0, 5).Draw(t, "first rounds"), initialDelay)
		onConsumer := func(action func(*consumer)) func(*rapid.T) {
			return func(t *rapid.T) { action(w.consumers[rapid.IntRange(0, len(w.consumers)-1).Draw(t, "consumer")]) }
		}
		pauses := []time.Duration{initialDelay, call.MaxGroupWait, rebalanceTimeout, session - time.Second, session}
		t.Repeat(map[string]func(*rapid.T){
			"request": onConsumer((*consumer).request),
			"commit":  onConsumer((*consumer).commit),
			"restart": onConsumer((*consumer).restart),
			"give up": onConsumer((*consumer).giveUp),
			"repeat":  onConsumer((*consumer).repeatJoin),
			"apply":   func(*rapid.T) { w.applyNext() },
			"read":    func(*rapid.T) { w.FinishIndexes() },
			"wait":    func(t *rapid.T) { w.Advance(rapid.SampledFrom(pauses).Draw(t, "pause")) },
			"refuse":  func(t *rapid.T) { w.DropProposals = rapid.IntRange(0, 2).Draw(t, "proposals") == 2 },
			"elect":   w.elect,
			"run": func(t *rapid.T) {
				active := rapid.SliceOfNDistinct(rapid.SampledFrom(w.consumers), 1, -1, rapid.ID).Draw(t, "active")
				w.run(active, rapid.IntRange(1, 6).Draw(t, "rounds"), initialDelay)
			},
			"": func(*rapid.T) { w.observe() },
		})
		w.healAndFinish()
	})
}

// world is a coordinator with the group g, its consumers, and the model of what they were promised.
type world struct {
	*grouptest.Host
	t         *rapid.T
	m         *Machine
	follower  *grouptest.Host
	consumers []*consumer
	open      []*openRequest

	lastOffset int64                 // each commit has its own
	committed  map[int64]bool        // by offset: whether the commit was accepted
	offset     int64                 // 0: none
	removed    map[string]bool       // member IDs
	leaders    map[int32]string      // by generation: its protocol and its leader's name
	sessions   map[string]model.Mono // by member ID: it must not be evicted earlier
}

type openRequest struct {
	ref    group.Ref
	sentAt model.Mono
	then   func(grouptest.Answer)
}

func newWorld(t *rapid.T) *world {
	w := &world{t: t, m: New(Config{}), follower: grouptest.New(New(Config{})), committed: map[int64]bool{},
		removed: map[string]bool{}, leaders: map[int32]string{}, sessions: map[string]model.Mono{}}
	w.Host = grouptest.New(w.m)
	w.follower.Log = w.Log
	w.Cat.PutTopic(&model.Topic{ID: 1, Name: "t", Partitions: make([]model.GroupID, 1)})
	w.Lead()
	for i := range 3 {
		c := &consumer{w: w, name: fmt.Sprint("c", i), needs: needsJoin}
		c.Group = "g"
		if rapid.Bool().Draw(t, "static") {
			c.Instance = c.name
		}
		c.drawProtocols()
		w.consumers = append(w.consumers, c)
	}
	return w
}

func (w *world) send(req call.Request, then func(grouptest.Answer)) *openRequest {
	r := &openRequest{ref: w.Call(req), sentAt: w.Mono, then: then}
	w.open = append(w.open, r)
	return r
}

// describe returns an empty description if the group does not exist.
func (w *world) describe() *call.GroupDescription {
	d, _ := w.m.Describe(&call.GetGroup{GroupRef: call.GroupRef{Group: "g"}, Members: true, Offsets: true})
	return cmp.Or(d, &call.GroupDescription{})
}

func hasMember(d *call.GroupDescription, id string) bool {
	return slices.ContainsFunc(d.Members, func(m call.GroupMember) bool { return m.ID == id })
}

// applyNext applies one proposal, and compares its effect with the model.
func (w *world) applyNext() {
	if w.Pending() == 0 {
		return
	}
	before := w.describe()
	w.Commit(1)
	after := w.describe()
	var c command
	if err := wire.Decode(w.Log.Entries[len(w.Log.Entries)-1].Data, &c); err != nil {
		w.t.Fatal(err)
	}
	if req, ok := c.request.(*call.CommitOffsets); ok {
		w.modelCommit(req, before)
	}
	var offset int64
	if len(after.Offsets) > 0 {
		offset = after.Offsets[0].Offset
	}
	if offset != w.offset {
		w.t.Fatalf("the offset is %d, want %d", offset, w.offset)
	}

	for _, m := range before.Members {
		w.removed[m.ID] = !hasMember(after, m.ID)
		if c.kind == kindEvict && w.removed[m.ID] && w.Mono < w.sessions[m.ID] {
			w.t.Fatalf("%s is evicted %v before its session ends", m.ID, w.sessions[m.ID].Sub(w.Mono))
		}
	}
	for _, m := range after.Members {
		if w.removed[m.ID] {
			w.t.Fatalf("%s has returned", m.ID)
		}
	}
	if after.Name == "" {
		clear(w.leaders) // a new group counts its generations anew
	}
	w.observe()
}

func (w *world) modelCommit(req *call.CommitOffsets, before *call.GroupDescription) {
	isCurrent := hasMember(before, req.Member) && req.Generation == before.Generation
	isOutsider := req.Member == "" && req.Generation < 0
	accepted := (isCurrent && before.State != call.GroupCompleting) || (isOutsider && len(before.Members) == 0)
	if accepted {
		w.offset = req.Offsets[0].Offset
		w.committed[w.offset] = true
	}
}

// observe delivers the responses, and audits the machine.
func (w *world) observe() {
	w.open = slices.DeleteFunc(w.open, func(r *openRequest) bool {
		answer, ok := w.Answers[r.ref]
		if ok {
			r.then(answer)
		}
		return ok
	})
	var report audit.Report
	report.SetTimer(w.Mono, w.WakeAt)
	w.m.Audit(&report)
	if report.Inconsistent != "" || report.Exceeded != "" {
		w.t.Fatalf("audit: %+v", report)
	}
}

// elect starts a new leadership, on this machine or from a follower's snapshot.
func (w *world) elect(t *rapid.T) {
	w.StepDown()
	for range rapid.IntRange(0, w.Pending()).Draw(t, "surviving proposals") {
		w.applyNext()
	}
	w.Lose()
	w.observe()
	if len(w.open) > 0 {
		t.Fatalf("%d requests outlast their leader", len(w.open))
	}
	w.follower.CatchUp()
	snapshot := w.follower.Machine.Snapshot()
	if !bytes.Equal(snapshot, w.m.Snapshot()) {
		t.Fatal("the follower's state differs")
	}
	if rapid.Bool().Draw(t, "from a snapshot") {
		w.m = New(Config{})
		w.Machine = w.m
		if err := w.m.Restore(snapshot); err != nil {
			t.Fatal(err)
		}
	}
	w.Lead()
	for _, m := range w.describe().Members {
		w.sessions[m.ID] = w.Mono.Add(session)
	}
	if rapid.Bool().Draw(t, "heartbeats") {
		w.checkHeartbeats()
	}
}

// checkHeartbeats requires that a change of the leader alone makes no member join again.
func (w *world) checkHeartbeats() {
	d := w.describe()
	for _, m := range d.Members {
		sender := call.GroupMemberRef{GroupRef: call.GroupRef{Group: "g"}, Member: m.ID, Generation: d.Generation}
		if _, err := w.Do(&call.GroupHeartbeat{GroupMemberRef: sender}); err != nil && d.State != call.GroupPreparing {
			w.t.Fatalf("the heartbeat of %s at a new leader: %v", m.ID, err)
		}
	}
}

func (w *world) settle() {
	for w.Pending() > 0 {
		w.applyNext()
	}
	w.FinishIndexes()
	w.observe()
}

// run lets consumers send their requests without a fault.
func (w *world) run(active []*consumer, rounds int, pause time.Duration) {
	for range rounds {
		for _, c := range active {
			c.request()
			w.settle()
		}
		w.Advance(pause)
		w.settle()
	}
}

// healAndFinish ends all faults. Some consumers continue for a while, and the others have crashed.
func (w *world) healAndFinish() {
	const round = 2 * time.Second
	w.DropProposals = false
	running := w.consumers[:rapid.IntRange(1, len(w.consumers)).Draw(w.t, "running")]
	w.run(running, int((session+2*rebalanceTimeout)/round), round)
	stable := w.describe()
	w.run(running, 4, session/3)
	d := w.describe()
	if d.State != call.GroupStable || len(d.Members) != len(running) || d.Generation != stable.Generation {
		w.t.Fatalf("with %d consumers, the group was %+v and is %+v", len(running), stable, d)
	}
	for _, c := range running {
		if c.needs != needsHeartbeat || c.Generation != stable.Generation {
			w.t.Fatalf("%s needs a %s in generation %d of %d", c.name, c.needs, c.Generation, stable.Generation)
		}
	}

	w.run(nil, 2, session)
	var report audit.Report
	w.m.Audit(&report)
	if d := w.describe(); len(d.Members) > 0 || len(w.open) > 0 || len(report.InProgress) > 0 {
		w.t.Fatalf("without consumers, the group is %+v, with %d open requests and %q", d, len(w.open), report.InProgress)
	}
}

// need is a consumer's next request.
type need string

const (
	needsJoin      need = "join"
	needsSync      need = "sync"
	needsHeartbeat need = "heartbeat"
)

// consumer is a Kafka client. It has one request about its membership open at a time.
type consumer struct {
	w    *world
	name string
	call.GroupMemberRef
	protocols   []call.NamedBytes
	needs       need
	assignments []call.NamedBytes // if it leads
	current     *openRequest
	lastJoin    *call.JoinGroup // with a member ID
}

func (c *consumer) GoString() string { return c.name }

func (c *consumer) drawProtocols() {
	c.protocols = nil
	offers := [][]string{{"range"}, {"sticky", "range"}, {"range", "sticky"}}
	for _, name := range rapid.SampledFrom(offers).Draw(c.w.t, "protocols") {
		c.protocols = append(c.protocols, call.NamedBytes{Name: name, Data: subscriptionTo("t")})
	}
}

func assignmentOf(name string, generation int32) []byte {
	return fmt.Append(nil, name, "/", generation)
}

func (c *consumer) request() {
	if c.current != nil {
		return
	}
	var req call.Request
	switch c.needs {
	case needsJoin:
		join := &call.JoinGroup{GroupMemberRef: c.GroupMemberRef, ClientID: c.name, SessionTimeout: session,
			RebalanceTimeout: rebalanceTimeout, ProtocolType: consumerProtocol, Protocols: c.protocols}
		if c.Member != "" {
			c.lastJoin = join
		}
		req = join
	case needsSync:
		req = &call.SyncGroup{GroupMemberRef: c.GroupMemberRef, Assignments: c.assignments}
	case needsHeartbeat:
		req = &call.GroupHeartbeat{GroupMemberRef: c.GroupMemberRef}
	}
	var r *openRequest
	r = c.w.send(req, func(answer grouptest.Answer) {
		if c.current == r { // or else the consumer has restarted
			c.current = nil
			c.respond(answer, r.sentAt)
		}
	})
	c.current = r
}

func (c *consumer) respond(answer grouptest.Answer, sentAt model.Mono) {
	switch resp := answer.Resp.(type) {
	case *call.GroupJoined:
		c.joined(resp)
	case *call.GroupSynced:
		if resp.Pending {
			return
		}
		if want := assignmentOf(c.name, c.Generation); !bytes.Equal(resp.Assignment, want) {
			c.w.t.Fatalf("%s got the assignment %q, want %q", c.name, resp.Assignment, want)
		}
		c.needs = needsHeartbeat
	case *call.Done:
		c.w.sessions[c.Member] = max(c.w.sessions[c.Member], sentAt.Add(session))
	default:
		switch answer.Err.Reason {
		case call.ReasonUnknownMember, call.ReasonFencedInstance:
			c.Member, c.needs = "", needsJoin
		case call.ReasonRebalancing, call.ReasonIllegalGeneration:
			c.needs = needsJoin
		case model.ReasonNotLeader, model.ReasonUnknownOutcome, model.ReasonThrottled:
		default:
			c.w.t.Fatalf("%s: %v", c.name, answer.Err)
		}
	}
}

func (c *consumer) joined(resp *call.GroupJoined) {
	c.Member = resp.Member
	if resp.Pending {
		return
	}
	c.Generation, c.needs, c.assignments = resp.Generation, needsSync, nil
	for _, m := range resp.Members {
		c.assignments = append(c.assignments, call.NamedBytes{Name: m.ID, Data: assignmentOf(m.ClientID, c.Generation)})
	}
	// A member ID starts with the consumer's name, which a static member keeps when it restarts.
	outcome := resp.Protocol + " " + resp.Leader[:len(c.name)]
	isOffered := slices.ContainsFunc(c.protocols, func(p call.NamedBytes) bool { return p.Name == resp.Protocol })
	if known := cmp.Or(c.w.leaders[c.Generation], outcome); known != outcome || !isOffered {
		c.w.t.Fatalf("%s got %q in generation %d, and others got %q", c.name, outcome, c.Generation, known)
	}
	c.w.leaders[c.Generation] = outcome
}

// commit commits with what the consumer knows, or as an outsider.
func (c *consumer) commit() {
	w := c.w
	w.lastOffset++
	offset := w.lastOffset
	req := outsider("g").commit(offset)
	if c.Member != "" {
		req.GroupMemberRef = c.GroupMemberRef
	}
	w.send(req, func(answer grouptest.Answer) {
		isKnown := answer.Err == nil || answer.Err.Reason != model.ReasonUnknownOutcome
		if isKnown && (answer.Err == nil) != w.committed[offset] {
			w.t.Fatalf("the commit of %d got %v; accepted are %v", offset, answer.Err, slices.Sorted(maps.Keys(w.committed)))
		}
	})
}

// restart replaces the process. Its open request goes on.
func (c *consumer) restart() {
	if rapid.Bool().Draw(c.w.t, "leaves") {
		c.w.send(&call.LeaveGroup{GroupMemberRef: c.GroupMemberRef}, func(grouptest.Answer) {})
	}
	c.Member, c.needs, c.current = "", needsJoin, nil
	c.drawProtocols()
}

// repeatJoin delivers a join again, as a retry over another connection can.
func (c *consumer) repeatJoin() {
	if c.lastJoin != nil {
		c.w.send(c.lastJoin, func(grouptest.Answer) {})
	}
}

// giveUp cancels the open request, as a broken connection does.
func (c *consumer) giveUp() {
	if c.current != nil {
		c.w.Cancel(c.current.ref)
		c.w.open = slices.DeleteFunc(c.w.open, func(r *openRequest) bool { return r == c.current })
		c.current = nil
	}
}
