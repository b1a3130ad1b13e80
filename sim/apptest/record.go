package apptest

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/sim/internal/history"
)

// recorder intercepts the requests at all nodes. It writes the history and injects
// the faults that concern single requests.
type recorder struct {
	loseResponses atomic.Bool
	ackFaults     atomic.Int32 // acks are dropped while it is positive

	// Set by the final check:
	checked *checker.History
	final   checker.Final

	mu           sync.Mutex
	closed       bool
	calls        *history.Recorder
	start        time.Time
	random       *rand.Rand
	consumers    map[consumer]checker.ClientID
	served       map[member]checker.ClientID // the process that last pulled under a name
	changed      map[string]bool             // subscriptions with updated settings or custom leases
	removedNodes map[string]bool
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
	return &recorder{
		calls: history.NewExternal(decode), start: time.Now(), random: random,
		consumers: map[consumer]checker.ClientID{}, served: map[member]checker.ClientID{},
		changed: map[string]bool{}, removedNodes: map[string]bool{},
	}
}

func (r *recorder) dropAcks(on bool) {
	if on {
		r.ackFaults.Add(1)
	} else {
		r.ackFaults.Add(-1)
	}
}

func lost(what string) *model.Error {
	return model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, 0, "injected fault: the %s was lost", what)
}

// intercept implements live.Config.Intercept.
func (r *recorder) intercept(request call.Client, handle func() (call.ClientResult, *model.Error),
) (call.ClientResult, *model.Error) {
	if _, isAck := request.(*call.Ack); isAck && r.ackFaults.Load() > 0 {
		return nil, lost("ack")
	}
	request = nativeForm(request)
	id, record := r.begin(request)
	result, err := handle()

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return result, err
	}
	if outcome, _ := checker.OutcomeOf(err); outcome != checker.OutcomeRefused {
		r.observe(id, request)
	}
	switch request.(type) {
	case *call.Publish, *call.PublishBatch, *call.Pull, *call.Ack, *call.Nack:
		if r.loseResponses.Load() && r.random.IntN(2) == 0 {
			result, err = nil, lost("response")
		}
	}
	r.calls.SetTime(time.Since(r.start))
	record(result, err)
	return result, err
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

// begin adds a request to the history and returns the function that adds its response.
func (r *recorder) begin(request call.Client) (checker.ClientID, func(call.ClientResult, *model.Error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return 0, nil
	}
	id := r.clientOf(request)
	r.calls.SetTime(time.Since(r.start))
	return id, r.calls.Invoke(id, withIdentities(request), 0)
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
func (r *recorder) observe(id checker.ClientID, request call.Client) {
	switch q := request.(type) {
	case *call.Pull:
		r.served[member{q.Subscription, q.Member}] = id
	case *call.CreateSubscriptionCall:
		if q.From != "" { // a Pub/Sub snapshot, which starts at another subscription's cursors
			r.changed[q.Topic+"/"+q.Name] = true
		}
	case *call.ExtendLease:
		if q.Extension != 0 {
			r.changed[q.Subscription] = true
		}
	case *call.Admin:
		switch change := q.Request.(type) {
		case *call.UpdateSubscription:
			r.changed[change.Subscription] = true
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

func identify(messages []batch.Message) []batch.Message {
	out := make([]batch.Message, len(messages))
	for i, m := range messages {
		out[i] = batch.Message{Key: m.Key, Payload: identity(m.Key, m.Payload)}
	}
	return out
}

// withIdentities covers the only request whose messages do not pass through decode.
func withIdentities(request call.Client) call.Client {
	if publish, ok := request.(*call.Publish); ok {
		clone := *publish
		clone.Messages = identify(publish.Messages)
		return &clone
	}
	return request
}

func decode(v batch.View) ([]batch.Message, error) {
	messages, err := live.DecodeBatch(v)
	return identify(messages), err
}
