//go:build integration

package handlertest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/tools/handlertest/life"
)

const (
	lifePartitions = 3
	// settleTime lets the first workers get their partitions. Kafka needs two heartbeats for that.
	settleTime = 11 * time.Second
	// drainTime bounds the wait for the last ack. It has room for two leases of a minute.
	drainTime = 150 * time.Second
	// gracePeriod is the time from SIGTERM to SIGKILL, as in Kubernetes.
	gracePeriod = 30 * time.Second
)

// cell has a topic of its own, and plays one event with one client.
type cell struct {
	*testCase
	cellPlan
	table       *lifeRun
	noteTraffic func() // lets the rolling restart begin
	job         time.Duration
	subscribers int // the number of workers that were told to subscribe
	signals     map[*worker][]sentSignal
	pauses      []life.Interval

	// The traffic depends only on the seed, the event, the jobs and whether the client runs one handler at a time.
	keys        int
	gap         time.Duration // the mean time between two messages
	clock, next time.Time     // how far the traffic is planned, and when the next message is due
	messages    []life.Message
	publish     func(key, payload string) error
}

type sentSignal struct {
	syscall.Signal
	at time.Duration
}

// newCell creates the subscription, and starts all workers. They do not subscribe yet.
func newCell(t *testing.T, r *lifeRun, p cellPlan) *cell {
	c := &cell{cellPlan: p, table: r, job: jobLengths[p.jobs], signals: map[*worker][]sentSignal{}}
	c.testCase = newTestCase(t, nil, strings.ReplaceAll(p.name(), "/", "-"), variant{p.client.name, keyOrdered}, 0)
	c.random = rand.New(rand.NewPCG(*firstSeed, xxhash.Sum64String(p.event.name+p.jobs)))
	switch {
	case p.jobs == "short":
		c.keys, c.gap = 12, 250*time.Millisecond
	case p.client.slots == 1:
		c.keys, c.gap = 6, 7*time.Second // three workers are busy for over half of the time
	default:
		c.keys, c.gap = 36, 1500*time.Millisecond
	}
	servers := r.prepare(c)
	own := newProcesses(t, r.dir)
	for i := range p.event.initial + p.event.spare {
		w := c.newWorker(settings{Form: "service", Name: fmt.Sprint("worker", i), Servers: servers,
			DelayMs: int(c.job.Milliseconds())}, nil)
		w.runIn(own.startProcess(t, p.client.program, c.topic.name+".stderr", ""))
		if !holdsWithin(stepLimit, 20*time.Millisecond, func() bool { return w.count("ready") > 0 || w.hasEnded() }) {
			t.Fatalf("%s has not started in %v", w.Name, stepLimit)
		}
		c.checkExits()
	}
	return c
}

// since converts a worker's time to that of the history.
func (c *cell) since(unixMs int64) time.Duration {
	return time.Duration(unixMs-c.began) * time.Millisecond
}

func (c *cell) now() time.Duration { return c.since(time.Now().UnixMilli()) }

func (c *cell) play() life.Cell {
	if c.event.restartsNodes {
		<-c.table.othersEnded
	}
	for range c.event.initial {
		c.startSpare()
	}
	time.Sleep(settleTime)
	c.clock = time.Now()
	c.next = c.clock
	c.event.play(c)

	var failures []string
	isDrained := holdsWithin(drainTime, time.Second, func() bool { return c.table.isDrained(c) })
	if !isDrained {
		failures = append(failures, fmt.Sprintf("not drained %v after the last message", drainTime))
	}
	// A repeat can still be running, and others can follow it from the same buffer.
	holdsWithin(drainTime, time.Second, func() bool { return !slices.ContainsFunc(c.workers, (*worker).isBusy) })
	failures = append(failures, c.endWorkers()...)
	h := c.history()
	c.table.markDead(c, h, isDrained)
	c.saveTimeline(h)
	return life.Cell{Figures: life.Judge(h), Job: c.job, Messages: len(h.Messages), Failures: failures}
}

func (w *worker) isBusy() bool { return !w.hasEnded() && w.count("start") > w.count("end") }

// startSpare has the next worker subscribe.
func (c *cell) startSpare() {
	c.workers[c.subscribers].signal(syscall.SIGUSR1)
	c.subscribers++
}

// signal ends the time in which a worker counts as subscribed.
func (c *cell) signal(w *worker, s syscall.Signal) {
	c.signals[w] = append(c.signals[w], sentSignal{s, c.now()})
	w.signal(s)
}

func (c *cell) signalTime(w *worker, s syscall.Signal) (at time.Duration, wasSent bool) {
	for _, sent := range c.signals[w] {
		if sent.Signal == s {
			return sent.at, true
		}
	}
	return 0, false
}

// busiest returns the worker that has started a handler last.
func (c *cell) busiest() *worker {
	return slices.MaxFunc(c.workers, func(a, b *worker) int { return a.latestStart().Compare(b.latestStart()) })
}

// endWorkers kills the remaining workers. It returns the failures of those that should have run or stopped.
func (c *cell) endWorkers() (failures []string) {
	for _, w := range c.workers {
		stoppedAt, wasStopped := c.signalTime(w, syscall.SIGTERM)
		_, wasKilled := c.signalTime(w, syscall.SIGKILL)
		switch {
		case wasKilled:
		case wasStopped && !holdsWithin(stoppedAt+gracePeriod-c.now(), time.Second, w.hasEnded):
			failures = append(failures, fmt.Sprintf("%s still runs %v after SIGTERM", w.Name, gracePeriod))
		case w.hasEnded() && (!wasStopped || w.failure != ""):
			failures = append(failures, fmt.Sprintf("%s has ended: %s", w.Name, w.failure))
		}
	}
	for _, w := range c.workers {
		c.signal(w, syscall.SIGKILL)
		w.kill()
	}
	return failures
}

// traffic publishes good messages for a while. A slow publish delays the following ones, but changes none.
func (c *cell) traffic(d time.Duration) {
	c.clock = c.clock.Add(d)
	for c.next.Before(c.clock) {
		time.Sleep(time.Until(c.next))
		c.publishOne(c.random.IntN(c.keys), false)
		c.next = c.next.Add(c.gap*3/4 + time.Duration(c.random.Int64N(int64(c.gap/2))))
	}
	time.Sleep(time.Until(c.clock))
}

// setGap changes the rate of the traffic, which goes on with a message.
func (c *cell) setGap(gap time.Duration) {
	c.gap = gap
	c.next = c.clock
}

// publishBurst publishes messages that cycle through the keys.
func (c *cell) publishBurst(count int, isBad bool) {
	for i := range count {
		c.publishOne(i%c.keys, isBad)
	}
}

func (c *cell) publishOne(key int, isBad bool) {
	m := life.Message{Key: fmt.Sprintf("k%03d", key), IsBad: isBad}
	m.Payload = fmt.Sprintf("%s:%d", m.Key, len(c.messages))
	if isBad {
		m.Payload += ":bad"
	}
	check(c.t, c.publish(m.Key, m.Payload))
	m.Published = c.now()
	c.messages = append(c.messages, m)
}

// history returns what the workers have reported. They have all ended.
func (c *cell) history() *life.History {
	h := &life.History{Messages: c.messages, Pauses: c.pauses, IsOrdered: c.table.keepsOrder(), End: c.now()}
	for _, w := range c.workers {
		reported := life.Worker{Name: w.Name, Slots: c.client.slots}
		for _, e := range w.eventsOf("subscribed") {
			from := c.since(e.At)
			// The last signal is SIGKILL, and no report follows it.
			next := slices.IndexFunc(c.signals[w], func(s sentSignal) bool { return s.at >= from })
			reported.Subscribed = append(reported.Subscribed, life.Interval{From: from, To: c.signals[w][next].at})
		}
		killedAt, _ := c.signalTime(w, syscall.SIGKILL)
		for _, call := range w.calls() {
			if !slices.ContainsFunc(c.messages, func(m life.Message) bool { return m.Payload == call.start.Payload }) {
				c.t.Fatalf("%s got %q, which nobody has published", w.Name, call.start.Payload)
			}
			during := life.Interval{From: c.since(call.start.At), To: killedAt}
			if call.end.At != 0 {
				during.To = c.since(call.end.At)
			}
			reported.Calls = append(reported.Calls,
				life.Call{Interval: during, Payload: call.start.Payload, Succeeded: call.end.Result == "succeeded"})
		}
		h.Workers = append(h.Workers, reported)
	}
	return h
}

// saveTimeline writes the history in the order of time, which is in seconds.
func (c *cell) saveTimeline(h *life.History) {
	var lines []string
	add := func(at time.Duration, format string, args ...any) {
		lines = append(lines, fmt.Sprintf("%8.3f %s\n", at.Seconds(), fmt.Sprintf(format, args...)))
	}
	add(0, "is %s", time.UnixMilli(c.began).UTC().Format("15:04:05.000"))
	for _, m := range h.Messages {
		add(m.Published, "published %s%s", m.Payload, map[bool]string{true: ", a later dead letter"}[m.IsDead])
	}
	for _, p := range h.Pauses {
		add(p.From, "paused until %.3f", p.To.Seconds())
	}
	for i, w := range h.Workers {
		for _, s := range c.signals[c.workers[i]] {
			add(s.at, "%s gets the signal %q", w.Name, s.Signal)
		}
		for _, s := range w.Subscribed {
			add(s.From, "%s has subscribed", w.Name)
		}
		for _, call := range w.Calls {
			add(call.From, "%s handles %s until %.3f%s", w.Name, call.Payload, call.To.Seconds(),
				map[bool]string{false: ", without success"}[call.Succeeded])
		}
	}
	slices.Sort(lines)
	check(c.t, os.WriteFile(filepath.Join(c.table.dir, c.topic.name+".log"), []byte(strings.Join(lines, "")), 0o644))
}
