package life

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/handlerorder"
)

// Attempts is how often a subscription delivers a message before it makes it a dead letter.
const Attempts = 5

// Interval is the time in [From, To).
type Interval struct{ From, To time.Duration }

func (i Interval) contains(t time.Duration) bool { return i.From <= t && t < i.To }

// Message is a published message.
type Message struct {
	Key, Payload string
	Published    time.Duration
	IsBad        bool // every handler fails on it
	IsDead       bool // the broker has given up on it
}

// Call is the handling of one message. It ends at the latest with its process.
type Call struct {
	Interval
	Payload   string
	Succeeded bool
}

// Worker is a process with a subscriber.
type Worker struct {
	Name string
	// Slots is the number of handlers that its library runs at the same time.
	Slots int
	// Subscribed has the times from its report that it has subscribed until the next signal.
	Subscribed []Interval
	Calls      []Call
}

// isIdle reports whether the worker could start a handler.
func (w *Worker) isIdle(t time.Duration) bool {
	running := 0
	for _, c := range w.Calls {
		if c.contains(t) {
			running++
		}
	}
	return running < w.Slots && anyContains(w.Subscribed, t)
}

func anyContains(intervals []Interval, t time.Duration) bool {
	return slices.ContainsFunc(intervals, func(i Interval) bool { return i.contains(t) })
}

// History is what happened to one subscription.
type History struct {
	Messages  []Message // in the order of publishing
	Workers   []Worker
	Pauses    []Interval
	IsOrdered bool // the subscription keeps the order of each key
	End       time.Duration
}

// Figures are the result of one cell.
type Figures struct {
	// Wait is the longest time for which one message could have run beside an idle worker, and Waiter is its payload.
	// A message cannot run during a pause, before the earlier ones of its key are done, or while its key is handled.
	Wait   time.Duration
	Waiter string `json:",omitempty"`
	// Repeats counts a message's calls after the first, and those of a bad message after its last attempt.
	Repeats int
	// Violations has a line for each key that two workers had at once, and for each that has lost its order.
	Violations []string `json:",omitempty"`
	// Unseen counts the dead letters that no handler saw.
	Unseen int
	// Unfinished counts the messages that have neither succeeded nor become dead letters.
	Unfinished int `json:",omitempty"`
}

// Judge returns the figures of a history.
func Judge(h *History) Figures {
	f := Figures{Violations: h.violations()}
	calls := h.callsByPayload()
	// A lane is what must be handled one at a time: a key, or without an order a single message.
	laneOf := func(m Message) string {
		if h.IsOrdered {
			return m.Key
		}
		return m.Payload
	}
	busy := map[string][]Interval{}
	for _, m := range h.Messages {
		for _, c := range calls[m.Payload] {
			busy[laneOf(m)] = append(busy[laneOf(m)], c.Interval)
		}
	}
	idle := h.idleIntervals()
	freeAt := map[string]time.Duration{} // when the previous message of a lane was done
	for _, m := range h.Messages {
		own, lane := calls[m.Payload], laneOf(m)
		allowed := 1
		if m.IsBad {
			allowed = Attempts
		}
		f.Repeats += max(len(own)-allowed, 0)
		if m.IsDead && len(own) == 0 {
			f.Unseen++
			continue // the history does not say when its wait ended
		}
		served, done, isFinished := h.outcome(m, own)
		if !isFinished {
			f.Unfinished++
		}
		ready := max(m.Published, freeAt[lane])
		freeAt[lane] = max(ready, done)
		if wait := waitWithin(Interval{ready, served}, idle, busy[lane]); wait > f.Wait {
			f.Wait = wait
			f.Waiter = m.Payload
		}
	}
	return f
}

// callsByPayload returns each message's calls in the order of their start.
func (h *History) callsByPayload() map[string][]Call {
	calls := map[string][]Call{}
	for _, w := range h.Workers {
		for _, c := range w.Calls {
			calls[c.Payload] = append(calls[c.Payload], c)
		}
	}
	for _, own := range calls {
		slices.SortFunc(own, func(a, b Call) int { return cmp.Compare(a.From, b.From) })
	}
	return calls
}

// outcome returns when a message stopped waiting, and when it stopped blocking its key.
func (h *History) outcome(m Message, calls []Call) (served, done time.Duration, isFinished bool) {
	if i := slices.IndexFunc(calls, func(c Call) bool { return c.Succeeded }); i >= 0 {
		return calls[i].From, calls[i].To, true
	}
	if !m.IsDead {
		return h.End, h.End, false
	}
	last := calls[len(calls)-1]
	if m.IsBad {
		return calls[0].From, last.To, true // its later waits are the subscription's backoff
	}
	return last.From, last.To, true
}

// idleIntervals returns the times outside pauses in which a worker was idle. No call starts or ends inside one of them.
func (h *History) idleIntervals() (idle []Interval) {
	changes := []time.Duration{h.End}
	for _, p := range h.Pauses {
		changes = append(changes, p.From, p.To)
	}
	for _, w := range h.Workers {
		for _, s := range w.Subscribed {
			changes = append(changes, s.From, s.To)
		}
		for _, c := range w.Calls {
			changes = append(changes, c.From, c.To)
		}
	}
	slices.Sort(changes)
	changes = slices.Compact(changes)
	for i, from := range changes[:len(changes)-1] {
		hasIdleWorker := slices.ContainsFunc(h.Workers, func(w Worker) bool { return w.isIdle(from) })
		if hasIdleWorker && !anyContains(h.Pauses, from) {
			idle = append(idle, Interval{from, changes[i+1]})
		}
	}
	return idle
}

// waitWithin returns how much of an interval is idle and not busy. It adds the parts up, because a worker that is idle
// between other jobs passes the message over each time.
func waitWithin(waiting Interval, idle, busy []Interval) (sum time.Duration) {
	for _, i := range idle {
		overlap := min(i.To, waiting.To) - max(i.From, waiting.From)
		if overlap > 0 && !anyContains(busy, i.From) {
			sum += overlap
		}
	}
	return sum
}

func (h *History) violations() (lines []string) {
	if !h.IsOrdered {
		return nil
	}
	positions := map[string]int{}
	for i, m := range h.Messages {
		positions[m.Payload] = i
	}
	var calls []handlerorder.Call
	for _, w := range h.Workers {
		for _, c := range w.Calls {
			position := positions[c.Payload]
			calls = append(calls, handlerorder.Call{
				Member:    w.Name,
				Key:       h.Messages[position].Key,
				Offset:    uint64(position),
				Start:     c.From,
				End:       c.To,
				Succeeded: c.Succeeded,
			})
		}
	}
	for _, err := range slices.Concat(handlerorder.Overlaps(calls), handlerorder.Regressions(calls)) {
		lines = append(lines, err.Error())
	}
	return lines
}
