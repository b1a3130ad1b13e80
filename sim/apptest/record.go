package apptest

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// recorder writes the history of the requests at all nodes, and loses their responses during a fault.
type recorder struct {
	lostResponses, lostAcks loss

	// Set by the final check:
	checked *checker.History
	final   checker.Final

	mu           sync.Mutex
	closed       bool
	calls        *world.Recorder
	exchanges    []exchange        // in the order of their responses
	labels       map[uint64]string // of messages, by the hash of their identity
	start        time.Time
	random       *rand.Rand
	consumers    map[consumer]checker.ClientID
	served       map[member]checker.ClientID // the process that last pulled under a name
	changed      map[string]string           // the subscriptions whose changes the history lacks, with the reason
	removedNodes map[string]bool
	groupMembers map[groupMember]groupSubscription
	shared       map[string]model.Subscription // those of share groups, as first seen
	copies       map[storedAt]copyOrigin       // see observeCopies

	shortestExtension map[string]time.Duration // of the leases of a subscription, if a client has chosen any
	extenders         map[member]bool          // the members that have chosen one
}

type member struct {
	subscription string
	name         model.MemberID
}

// consumer is a process that uses a member name.
type consumer struct {
	member
	started model.Wall
}

func newRecorder(random *rand.Rand) *recorder {
	r := &recorder{
		labels: map[uint64]string{}, start: time.Now(), random: random,
		consumers: map[consumer]checker.ClientID{}, served: map[member]checker.ClientID{},
		changed: map[string]string{}, removedNodes: map[string]bool{},
		groupMembers: map[groupMember]groupSubscription{}, shortestExtension: map[string]time.Duration{},
		extenders: map[member]bool{}, shared: map[string]model.Subscription{}, copies: map[storedAt]copyOrigin{},
	}
	r.calls = world.NewExternalRecorder(r.decode)
	return r
}

func lost(what string) *model.Error {
	return model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, 0, "injected fault: the %s was lost", what)
}

// route names the hosts at both ends of a request.
type route struct{ client, node string }

// exchange is an operation with the details that the checker's history lacks.
type exchange struct {
	route
	op         checker.Op
	group      string // the consumer group of a commit or fetch, if known
	start, end time.Duration
	// dropped and responseLost are the injected faults.
	dropped, responseLost bool
	isNotFound            bool // the node has refused it with that code
}

func (x *exchange) hasSucceeded() bool { return x.op.Outcome == checker.OutcomeOK }

func (x *exchange) mayHaveEffect() bool { return !x.dropped && x.op.Outcome != checker.OutcomeRefused }

func (x *exchange) outcome() string {
	switch {
	case x.dropped:
		return "lost"
	case x.responseLost:
		return "response lost"
	}
	return strings.TrimSpace(fmt.Sprint(x.op.Outcome, " ", x.op.Reason))
}

// drop notes a request that is lost before the node executes it. The checker never sees it.
func (r *recorder) drop(via route, arrived time.Duration, request call.Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return
	}
	scratch := *r.calls
	scratch.History.Ops = nil
	scratch.Redrives = nil
	scratch.Invoke(0, r.withIdentities(request), 0)
	x := exchange{route: via, group: r.groupOf(via.client, request), start: arrived, dropped: true}
	r.keep(x, scratch.History.Ops)
	r.keep(x, commitOps(request, nil, lost("request")))
}

func (r *recorder) keep(x exchange, ops []checker.Op) {
	x.end = time.Since(r.start)
	for _, x.op = range ops {
		r.exchanges = append(r.exchanges, x)
	}
}

// record executes a request and adds it to the history.
func (r *recorder) record(via route, request call.Client, handle func() (call.ClientResult, *model.Error),
) (call.ClientResult, *model.Error) {
	request = nativeForm(request)
	x, p := exchange{route: via, start: time.Since(r.start)}, r.begin(request)
	result, err := handle()

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		r.observeCopies(request, result)
		return result, err
	}
	if outcome, _ := checker.OutcomeOf(err); outcome != checker.OutcomeRefused {
		r.observe(via.client, p.client, request)
		r.observeShareGroup(request, result)
	}
	x.group = r.groupOf(via.client, request)
	x.isNotFound = err != nil && err.Code == model.NotFound
	x.responseLost = r.losesResponse(via.client, request)
	if x.responseLost {
		result, err = nil, lost("response")
	}
	r.calls.SetTime(time.Since(r.start))
	p.respond(result, err)
	r.keep(x, r.calls.History.Ops[p.first:p.end])
	r.keep(x, commitOps(request, result, err))
	return result, err
}

// losesResponse decides whether the fault LostResponses strikes a request. It requires r.mu.
func (r *recorder) losesResponse(host string, request call.Client) bool {
	if host == rebalanceHost {
		return false // the fault would be logged although no client of the test has met it
	}
	if canLoseResponse(request) && r.lostResponses.active() && r.random.IntN(2) == 0 {
		return r.lostResponses.strike()
	}
	return false
}

// nativeForm returns the request by which the history knows a change made through the Pub/Sub API.
func nativeForm(request call.Client) call.Client {
	if admin, ok := request.(*call.Admin); ok {
		switch change := admin.Request.(type) {
		case *call.WithOptions:
			return &call.Admin{Request: change.Request}
		case *call.DetachTopic:
			return &call.Admin{Request: &call.DeleteTopic{Name: change.Name}}
		}
	}
	return request
}

// pending is a request in the history that has no response yet.
type pending struct {
	client     checker.ClientID
	first, end int // the indexes of its operations
	respond    func(call.ClientResult, *model.Error)
}

func (r *recorder) begin(request call.Client) (p pending) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return p
	}
	p.client, p.first = r.clientOf(request), len(r.calls.History.Ops)
	r.calls.SetTime(time.Since(r.start))
	p.respond = r.calls.Invoke(p.client, r.withIdentities(request), 0)
	p.end = len(r.calls.History.Ops)
	return p
}

// clientOf numbers the consumer processes. The checker does not need to tell other callers apart.
func (r *recorder) clientOf(request call.Client) checker.ClientID {
	switch q := request.(type) {
	case *call.Pull:
		key := consumer{member{q.Subscription, q.Member}, q.Started}
		r.consumers[key] = cmp.Or(r.consumers[key], checker.ClientID(len(r.consumers)+1))
		return r.consumers[key]
	case *call.Ack:
		return r.served[member{q.Subscription, q.Member}]
	case *call.Nack:
		return r.served[member{q.Subscription, q.Member}]
	}
	return 0
}

// observe tracks the effects of a request that the history does not express.
func (r *recorder) observe(host string, id checker.ClientID, request call.Client) {
	switch q := request.(type) {
	case *call.JoinGroup:
		r.observeJoin(host, q)
	case *call.ConsumerHeartbeat:
		r.observeHeartbeat(host, q)
	case *call.Pull:
		r.served[member{q.Subscription, q.Member}] = id
	case *call.CreateSubscriptionCall:
		if q.From != "" { // a Pub/Sub snapshot, which starts at another subscription's cursors
			r.changed[q.Topic+"/"+q.Name] = settingsChanged
		}
	case *call.SkipMessage: // the checker would report a lost message or an early dead letter
		r.changed[q.Subscription] = "a message was skipped"
	case *call.ExtendLease:
		if q.Extension != 0 {
			shortest := cmp.Or(r.shortestExtension[q.Subscription], q.Extension)
			r.shortestExtension[q.Subscription] = min(shortest, q.Extension)
			r.extenders[member{q.Subscription, q.Member}] = true
		}
	case *call.Admin:
		switch change := q.Request.(type) {
		case *call.UpdateSubscription:
			r.changed[change.Subscription] = settingsChanged
		case *call.RemoveNode:
			r.removedNodes[string(change.Node)] = true
		}
	}
}

func (r *recorder) removed(node string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.removedNodes[node]
}

func (r *recorder) subscriptionsInUse() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	names := map[string]bool{}
	for m := range r.served {
		names[m.subscription] = true
	}
	return slices.Sorted(maps.Keys(names))
}

// close ends the recording. Requests in flight keep an unknown outcome.
func (r *recorder) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
}

// identity returns the bytes by which the history knows a message. The key is part of them
// because applications, unlike the simulator's workloads, repeat payloads.
func identity(key, payload []byte) []byte {
	return slices.Concat(binary.AppendUvarint(nil, uint64(len(key))), key, payload)
}

// label returns a message's identity, and remembers a short description of it.
func (r *recorder) label(key, payload []byte) []byte {
	id := identity(key, payload)
	if hash := xxhash.Sum64(id); r.labels[hash] == "" {
		r.labels[hash] = fmt.Sprintf("%.60q", payload)
		if len(key) > 0 {
			r.labels[hash] += fmt.Sprintf(" (key %.30q)", key)
		}
	}
	return id
}

func (r *recorder) identify(messages []batch.Message) []batch.Message {
	out := make([]batch.Message, len(messages))
	for i, m := range messages {
		out[i] = batch.Message{Key: m.Key, Payload: r.label(m.Key, m.Payload)}
	}
	return out
}

// withIdentities covers the only request whose messages do not pass through decode.
func (r *recorder) withIdentities(request call.Client) call.Client {
	if publish, ok := request.(*call.Publish); ok {
		clone := *publish
		clone.Messages = r.identify(publish.Messages)
		return &clone
	}
	return request
}

func (r *recorder) decode(v batch.View) ([]batch.Message, error) {
	messages, err := live.DecodeBatch(v)
	return r.identify(messages), err
}
