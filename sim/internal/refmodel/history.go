package refmodel

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
)

// Slack bounds the latency of a request or timer while the cluster is undisturbed.
const Slack = 50 * time.Millisecond

// DeadLetterTopic is the only topic that receives dead letters.
const DeadLetterTopic = "dead"

// Window is the closed interval [From, To] of virtual time.
type Window struct{ From, To time.Duration }

func (w Window) add(d time.Duration) Window { return Window{w.From + d, w.To + d} }

func (w Window) overlaps(other Window) bool { return w.From <= other.To && other.From <= w.To }

// Call is a request and its outcome.
type Call struct {
	Window
	Request  call.Client
	Result   call.ClientResult
	Err      *model.Error
	Canceled bool

	// For a redrive or its state: the messages of DeadLetterTopic at the end, and their number at the start.
	Letters        []batch.Message
	EarlierLetters int
}

// Assignment is a subscription's state at the coordinator when its generation changed.
type Assignment struct {
	At   time.Duration
	ID   model.SubscriptionID
	View subscription.View
}

// Predicate reports whether a filter matches a message's attributes.
type Predicate func(attributes map[string]string) bool

// History is the record of a run. All its lists are in order of time.
type History struct {
	Epoch        model.Wall           // the nodes' clocks at time 0
	Filters      map[string]Predicate // by the filter's text
	Decompress   batch.Unpack
	Calls        []*Call
	Assignments  []Assignment
	Failovers    []time.Duration // when a coordinator began to lead
	Leaderless   []Window        // from a fault that stopped the coordinator's leader to the failover
	Restores     []Restore
	Copies       []Copy
	Disturbances []Window // faults and elections, during which anything may be late
}

// deadline postpones t until grace after a disturbance that it falls into.
func (h *History) deadline(t, grace time.Duration) time.Duration {
	for _, d := range h.Disturbances {
		if d.From <= t && t < d.To+grace {
			t = d.To + grace
		}
	}
	return t
}

func (h *History) disturbed(w Window) bool {
	return slices.ContainsFunc(h.Disturbances, w.overlaps)
}

// overlapsRequest reports whether a call overlaps another that is not just waiting.
func (h *History) overlapsRequest(c *Call) bool {
	return slices.ContainsFunc(h.Calls, func(other *Call) bool {
		return other != c && other.To > c.From && other.From < c.To && other.From > c.From-Slack
	})
}

// operation is one atomic step of the specification.
type operation struct {
	Window
	call    *Call // nil for an event
	apply   func(*step)
	reasons []string // for which it was rejected
}

func (h *History) operations() (ops []*operation) {
	add := func(w Window, c *Call, apply func(*step)) {
		ops = append(ops, &operation{Window: w, call: c, apply: apply})
	}
	for _, c := range h.Calls {
		first, last := Window{c.From, c.From + Slack}, Window{c.To - Slack, c.To}
		for _, d := range h.Disturbances {
			if d.overlaps(first) {
				first.To = max(first.To, d.To+Slack)
			}
		}
		for _, d := range slices.Backward(h.Disturbances) {
			if d.overlaps(last) {
				last.From = min(last.From, d.From-Slack)
			}
		}
		first.To, last.From = min(first.To, c.To), max(last.From, c.From)
		switch _, q := unwrap(c.Request); q.(type) {
		case *call.Ack:
			for _, part := range ackParts(c) {
				add(c.Window, c, func(s *step) {
					s.ackPart = part
					s.request()
				})
			}
		case *call.Pull:
			add(first, c, (*step).beginPull)
			add(last, c, (*step).endPull)
		case *call.Fetch:
			add(last, c, (*step).request)
		default:
			add(c.Window, c, (*step).request)
		}
	}
	for _, a := range h.Assignments {
		add(Window{a.At, a.At}, nil, func(s *step) { s.assign(a) })
	}
	for _, c := range h.Copies {
		add(c.Window, nil, func(s *step) { s.appendCopy(c) })
	}
	for _, r := range h.Restores {
		add(Window{r.At, r.At}, nil, func(s *step) { s.restore(r) })
	}
	for _, at := range h.Failovers {
		add(Window{at, at}, nil, (*step).failover)
	}
	return ops
}

// MismatchError describes the first part of a history that the specification does not allow.
type MismatchError struct {
	At      time.Duration
	Call    *Call // nil if another event revealed it
	Reasons []string
	steps   int
}

func (m *MismatchError) Error() string { return strings.Join(m.Reasons, "; or ") }

// Check returns nil if the specification allows the history.
func Check(h *History) *MismatchError {
	ops := h.operations()
	history := make([]porcupine.Operation, len(ops))
	for i, op := range ops {
		// A call that starts when another ends comes after it.
		history[i] = porcupine.Operation{Input: op, Call: int64(min(op.From+1, op.To)), Return: int64(op.To)}
	}
	m := &MismatchError{}
	specification := porcupine.NondeterministicModel{
		Init:  func() []any { return []any{newState()} },
		Step:  func(from, op, _ any) []any { return h.successors(from.(*state), op.(*operation), m) },
		Equal: func(a, b any) bool { return a.(*state).key() == b.(*state).key() },
	}
	if porcupine.CheckOperations(specification.ToModel(), history) {
		return nil
	}
	return m
}

// note blames the operation that had to follow the longest valid order, for its reasons in all orders.
func (m *MismatchError) note(steps int, op *operation, reason string) {
	const maxReasons = 4
	if reason == notBegun {
		return
	}
	if len(op.reasons) < maxReasons && !slices.Contains(op.reasons, reason) {
		op.reasons = append(op.reasons, reason)
	}
	if steps > m.steps || steps == m.steps && op.To <= m.At || op.call != nil && op.call == m.Call {
		*m = MismatchError{At: op.To, Call: op.call, Reasons: op.reasons, steps: max(steps, m.steps)}
	}
}

// successors returns the states that are possible after an operation.
func (h *History) successors(from *state, op *operation, m *MismatchError) (to []any) {
	for _, st := range h.advance(from, op.Window) {
		s := &step{state: st.clone(), history: h, now: op.Window, Call: op.call}
		s.steps++
		if reason := s.try(op.apply); reason == "" {
			to = append(to, s.state)
		} else {
			m.note(s.steps, op, reason)
		}
	}
	return to
}

// step applies one operation or timer to a state of its own.
type step struct {
	*state
	*Call
	history  *History
	now      Window // contains the moment at which it takes effect
	refusals []any  // the codes or reasons with which the call may fail
	ackPart  ackPart
}

// try returns why the specification does not allow a step, or "". A response that is too malformed
// to compare causes a run-time panic, which is a reason like those of expect.
func (s *step) try(apply func(*step)) (reason string) {
	defer func() {
		if p := recover(); p != nil {
			reason = fmt.Sprint(p)
		}
	}()
	s.checkOverdue()
	apply(s)
	for i := range s.subscriptions {
		s.settle(&s.subscriptions[i])
	}
	return ""
}

func expect(ok bool, format string, args ...any) {
	if !ok {
		panic(fmt.Sprintf(format, args...))
	}
}

// expectEqual compares the printed forms of two values without pointers.
func expectEqual(what string, got, want any) {
	expect(fmt.Sprint(got) == fmt.Sprint(want), "%s: got %+v, want %+v", what, got, want)
}

// expectError requires one of the codes or reasons, or no error if there are none. nil allows success.
func expectError(err *model.Error, wants ...any) {
	expect(err == nil && len(wants) == 0 || slices.ContainsFunc(wants, func(want any) bool {
		return err == nil && want == nil || err != nil && (want == err.Code || want == err.Reason)
	}), "got the error %v, want one of %v", err, wants)
}

func (s *step) refuseIf(condition bool, codeOrReason any) {
	if condition {
		s.refusals = append(s.refusals, codeOrReason)
	}
}

// refused checks the call's error against the refusals so far, and reports whether there are any.
func (s *step) refused() bool {
	expectError(s.Err, s.refusals...)
	return s.Err != nil
}

// refusedEarly is refused for a call that can still fail for other reasons.
func (s *step) refusedEarly() bool { return len(s.refusals) > 0 && s.refused() }

func (s *step) request() {
	if !s.authorize() {
		s.refused()
		return
	}
	switch _, q := unwrap(s.Request); q := q.(type) {
	case *call.Admin:
		s.admin(q.Request, call.Options{})
	case *call.CreateSubscriptionCall:
		s.createSubscription(q)
	case *call.OpenProducerCall:
		s.openProducer(q)
	case *call.Publish:
		s.publish(q)
	case *call.PublishBatch:
		s.publishBatch(q)
	case *call.Fetch:
		s.fetch(q)
	case *call.Schedule:
		s.schedule(q)
	case *call.CancelScheduled:
		s.cancelScheduled(q)
	case *call.Redrive:
		s.redrive(q)
	case *call.DismissDeadLetters:
		s.dismiss(q)
	case *call.Ack:
		s.ack(q)
	case *call.Nack:
		s.nack(q)
	case *call.ExtendLease:
		s.extend(q)
	case *call.LeaveSubscription:
		s.leave(q)
	case *call.Seek:
		s.seek(q)
	case *call.Snapshot:
		s.snapshot(q)
	default:
		s.describe(q)
	}
}
