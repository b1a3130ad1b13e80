package workload

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// The history's checks find letters that are republished twice, or delivered to the wrong subscription.
const (
	redriveRepublishes = "redrive republishes once"

	probeRedriven = "dead letter redriven"
)

// positionsPerRequest keeps a GetRedrive within its limit.
const positionsPerRequest = 500

// redriveLoad is operators who compete to republish the dead letters of the first topic's subscriptions.
// Its methods accept a nil receiver.
type redriveLoad struct {
	run        *Runner
	onlyFailed bool
	sources    []int                    // indexes of Options.Work
	producers  map[model.ProducerID]int // of the copies: the index of the subscription that the letters came from
	finished   map[string][]letterState // by topic, at the end of the run
	targets    []model.GroupID          // the first topic's partitions, at the end of the run
	sightings  []letterSighting
	dismissed  map[string]bool // topics in which a dismissal was tried
}

func (r *Runner) startRedrives() {
	o := &r.World.Opts
	l := &redriveLoad{run: r, onlyFailed: o.Load.Redrive == config.RedriveOnlyFailed,
		producers: map[model.ProducerID]int{}, finished: map[string][]letterState{}, dismissed: map[string]bool{}}
	for i, w := range o.Work {
		if w.Attempts > 0 {
			l.sources = append(l.sources, i)
		}
	}
	if o.Load.Redrive == 0 || len(l.sources) == 0 {
		return
	}
	r.redriving = l
	for i := range 2 {
		c := r.NewClient(fmt.Sprint("redrive", i+1))
		c.repeat(r.paced(3*time.Second), func() {
			source := random.Pick(c.rand, l.sources...)
			topic := graveyard(source)
			q := l.request(topic, model.Partition(c.rand.IntN(int(r.partitions(topic)))))
			if l.recordsStates() && c.rand.IntN(8) == 0 {
				l.dismissed[topic] = true
				dismissal := &call.DismissDeadLetters{Topic: topic, Partition: q.Partition, End: model.Offset(c.rand.IntN(20))}
				c.Ask(dismissal, 2*time.Second, func(call.ClientResult, *model.Error) {})
				return
			}
			// The states are read while the redrive may be under way.
			c.later(random.Pick(c.rand, c.rand.About(10*time.Millisecond), c.rand.About(time.Second)), func() {
				l.readStates(c, source, q.Partition)
			})
			q.MaxMessages = random.Pick[uint32](c.rand, 0, 1, 3)
			c.Ask(q, 2*time.Second, func(result call.ClientResult, err *model.Error) {
				if err == nil {
					l.checkResult(q, result.(*call.RedriveResult))
				}
			})
		})
	}
}

func (l *redriveLoad) request(topic string, p model.Partition) *call.Redrive {
	q := &call.Redrive{Topic: topic, Partition: p}
	if !l.onlyFailed {
		q.To = l.run.World.Opts.Topics[0].Name
	}
	return q
}

func (l *redriveLoad) checkResult(q *call.Redrive, result *call.RedriveResult) {
	if result.Redriven > 0 {
		l.run.probe(probeRedriven)
	}
	const defaultLimit = 1000
	if limit := cmp.Or(q.MaxMessages, defaultLimit); result.Redriven > limit {
		l.run.World.Violate(redriveRepublishes, "%d letters answer a request for %d", result.Redriven, limit)
	}
	if len(result.Skipped) > 0 {
		l.run.World.Violate(redriveRepublishes, "a valid letter was skipped: %+v", result.Skipped[0])
	}
}

// drainRedrives requires that redrives finish all letters, and waits until their copies are stored.
func (r *Runner) drainRedrives(c *Client) string {
	l := r.redriving
	if l == nil {
		return ""
	}
	for _, i := range l.sources {
		if stuck := l.redriveNewest(c, graveyard(i)); stuck != "" {
			return stuck
		}
		for p := range r.partitions(graveyard(i)) {
			if stuck := l.redriveAll(c, l.request(graveyard(i), model.Partition(p))); stuck != "" {
				return stuck
			}
		}
	}
	var catalog call.Catalog
	stuck := r.Eventually(r.World.Opts.Liveness, func() (why string) {
		catalog, why = r.World.Catalog()
		return why
	})
	if stuck != "" || r.World.Broken != nil {
		return stuck
	}
	if target, exists := catalog.Topic(r.World.Opts.Topics[0].Name); exists {
		l.targets = target.Partitions
	}
	for _, i := range l.sources {
		t, _ := catalog.Topic(graveyard(i))
		for _, g := range t.Partitions {
			l.producers[world.FirstOutboxProducer|model.ProducerID(g)] = i
		}
	}
	return ""
}

// redriveNewest names the newest letter of partition 0, if it waits. That republishes it whatever its state, so the
// request must be the only one in progress, and cannot be retried.
func (l *redriveLoad) redriveNewest(c *Client, topic string) string {
	log, stuck := l.run.readLog(c, topic, 0)
	if stuck != "" || log.HighWatermark == 0 {
		return stuck
	}
	newest, waits := log.HighWatermark-1, false
	state := &call.GetRedrive{Topic: topic, Positions: []call.PartitionOffset{{Offset: newest}}}
	known := l.run.must(c, state, func(result call.ClientResult) {
		waits = result.(*call.GetRedriveResult).States[0] == call.LetterWaiting
	})
	if stuck := l.run.Until(known, "reading the state of the redrives"); !waits {
		return stuck
	}
	q := l.request(topic, 0)
	q.Only = &newest
	c.Ask(q, time.Second, func(call.ClientResult, *model.Error) {})
	l.run.awaitPublishes()
	return ""
}

// redriveAll repeats a request until it finds nothing to do, which it reports only with an empty outbox.
func (l *redriveLoad) redriveAll(c *Client, q *call.Redrive) string {
	for passed := true; passed && l.run.World.Broken == nil; {
		done := l.run.must(c, q, func(result call.ClientResult) {
			l.checkResult(q, result.(*call.RedriveResult))
			passed = result.(*call.RedriveResult).Redriven > 0
		})
		if stuck := l.run.Until(done, fmt.Sprintf("the redrive of %s/%d", q.Topic, q.Partition)); stuck != "" {
			return stuck
		}
	}
	return ""
}

// isCopy reports whether a stored message's producer is a redrive.
func (l *redriveLoad) isCopy(producer model.ProducerID) bool {
	if l == nil {
		return false
	}
	_, ok := l.producers[producer]
	return ok
}

// recipient returns the only subscription that may get a stored message, or "" if all are to get it.
func (l *redriveLoad) recipient(producer model.ProducerID) string {
	if !l.isCopy(producer) || !l.onlyFailed {
		return ""
	}
	return l.run.workRef(l.producers[producer])
}

// checkRedriven requires one copy in the final logs for each letter that counts as redriven, and none for the others.
func (r *Runner) checkRedriven(c *Client) string {
	l := r.redriving
	if l == nil {
		return ""
	}
	for _, source := range l.sources {
		missing, payloads, stuck := l.redrivenLetters(c, graveyard(source))
		if stuck != "" {
			return stuck
		}
		complete := true
		for _, log := range r.finalLogs(r.World.Opts.Topics[0].Name) {
			complete = complete && len(log.Messages) == int(log.HighWatermark)
			for _, m := range log.Messages {
				if l.isCopy(m.Producer) && l.producers[m.Producer] == source {
					missing[m.Payload]--
				}
			}
		}
		for _, payload := range payloads {
			if n := missing[payload]; n < 0 || (n > 0 && complete) {
				r.World.Violate(redriveRepublishes, "payload %d has %d redriven letters in %s more than copies",
					payload, n, graveyard(source))
			}
		}
		if complete {
			l.checkSightings(source)
		}
	}
	return ""
}

// redrivenLetters counts the redriven letters of a topic's final logs, and lists all payloads.
func (l *redriveLoad) redrivenLetters(c *Client, topic string,
) (redriven map[uint64]int, payloads []uint64, stuck string) {
	var positions []call.PartitionOffset
	for _, log := range l.run.finalLogs(topic) {
		for _, m := range log.Messages {
			positions = append(positions, call.PartitionOffset{Partition: log.Partition, Offset: m.Offset})
			payloads = append(payloads, m.Payload)
		}
	}
	redriven = map[uint64]int{}
	for from := 0; from < len(positions) && stuck == ""; from += positionsPerRequest {
		q := &call.GetRedrive{Topic: topic, Positions: positions[from:min(from+positionsPerRequest, len(positions))]}
		done := l.run.must(c, q, func(result call.ClientResult) {
			for i, state := range result.(*call.GetRedriveResult).States {
				letter := letterState{positions[from+i], state}
				l.checkState(topic, letter)
				if state != call.LetterWaiting {
					l.finished[topic] = append(l.finished[topic], letter)
				}
				if state == call.LetterRedriven || state == call.LetterHandled {
					redriven[payloads[from+i]]++
				}
			}
		})
		stuck = l.run.Until(done, "reading the state of the redrives")
	}
	return redriven, payloads, stuck
}

// checkRedrivesRestored requires that the backup of an idle cluster knows what became of each letter.
func (d *drill) checkRedrivesRestored() string {
	l := d.source.redriving
	if l == nil || !d.exact {
		return ""
	}
	for _, source := range l.sources {
		q := &call.GetRedrive{Topic: graveyard(source)}
		var want []call.LetterState
		for _, at := range l.finished[q.Topic] {
			if at.Offset < d.recovered(q.Topic, at.Partition).End && len(q.Positions) < positionsPerRequest {
				q.Positions = append(q.Positions, at.PartitionOffset)
				want = append(want, at.state)
			}
		}
		result, stuck := d.call(q)
		if result == nil {
			return stuck
		}
		if got := result.(*call.GetRedriveResult).States; !slices.Equal(got, want) {
			d.World.Violate(redriveRepublishes, "the letters of %s have the states %v after a restore, not %v",
				q.Topic, got, want)
		}
	}
	return ""
}
