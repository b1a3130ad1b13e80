package apptest

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
)

const (
	// scheduleTick is how often the schedule looks whether the program is ready for faults.
	scheduleTick = 100 * time.Millisecond
	// realTimeCrashWait is how long a crash point waits for its request in real time. A run has time for about one
	// round there, so none may expire during another fault, or between two periodic commits.
	realTimeCrashWait = 30 * time.Second
)

// StartFaults injects faults of the given kinds, or of all kinds, until Heal or the end of
// the test. The seed determines their order, times, durations and targets. Faults of different
// kinds overlap. They come in rounds that hold each kind once. In the replay of a fault file,
// StartFaults injects the file's faults instead, at the file's times.
//
// The faults begin once a program has received or published a message, or any client if
// there is no program. They pause while a program restarts. If no fault meets that traffic, the
// test fails as undecided.
func (c *Cluster) StartFaults(kinds ...Fault) {
	c.t.Helper()
	if c.stopFaults != nil {
		c.t.Fatal("faults are already running: call Heal first")
	}
	for _, kind := range kinds {
		if err := c.checkKind(kind); err != nil {
			c.t.Fatal(err)
		}
	}
	s := c.newSchedule(kinds)
	c.faultCalls++
	ctx, cancel := context.WithCancel(c.ctx)
	var running sync.WaitGroup
	c.stopFaults = func() {
		cancel()
		running.Wait()
	}
	running.Go(func() { s.run(ctx, &running) })
}

func allKinds() []Fault { return slices.Sorted(maps.Keys(injectors)) }

func (c *Cluster) checkKind(kind Fault) error {
	if _, known := injectors[kind]; !known {
		return fmt.Errorf("unknown fault %q: the faults are %q", kind, allKinds())
	}
	if kind == StoreErrors && c.store == nil {
		return fmt.Errorf("the fault %q needs Options.ObjectStore", kind)
	}
	if kind == SlowHandlers && c.inRealTime() {
		return fmt.Errorf("the fault %q needs handlers in a Go test", kind)
	}
	if injectors[kind].isAtPoint && c.inRealTime() {
		return fmt.Errorf("the fault %q needs a program in a Go test", kind)
	}
	if needsKafka := kind == CoordinatorChange || kind == ForgottenProducer; needsKafka && !c.options.Kafka {
		return fmt.Errorf("the fault %q needs Options.Kafka", kind)
	}
	if needsPeers := kind == QuorumLoss || kind == SlowLink; needsPeers && c.options.Nodes < 2 {
		return fmt.Errorf("the fault %q needs at least two nodes", kind)
	}
	return nil
}

// schedule is the sequence of faults after one call of StartFaults.
type schedule struct {
	c     *Cluster
	call  int
	kinds []Fault // without those at points

	atPoints pointDraws
	points   pointList // as of the last tick

	upcoming     *appreplay.Fault // drawn, and not yet returned by next
	upcomingDraw int
	round        []int         // indexes of the kinds that this round still lacks
	last         time.Duration // start of the last fault
	roundEnd     time.Duration

	start    time.Time
	nextTick time.Duration // since start
	paused   time.Duration // in total; drawn faults are that much later
}

// newSchedule returns a schedule with the given kinds, or with all that are possible.
func (c *Cluster) newSchedule(kinds []Fault) *schedule {
	s := &schedule{c: c, call: c.faultCalls}
	s.atPoints = pointDraws{random: c.pointRandom, interval: c.options.FaultInterval}
	s.atPoints.advance()
	for _, kind := range allKinds() {
		isWanted := len(kinds) == 0 || slices.Contains(kinds, kind)
		switch {
		case !isWanted || c.checkKind(kind) != nil:
		case injectors[kind].isAtPoint:
			s.atPoints.kinds = append(s.atPoints.kinds, kind)
		default:
			s.kinds = append(s.kinds, kind)
		}
	}
	return s
}

// run performs the same synchronizing operations for drawn and planned faults. A plan with all of
// a seed's faults therefore also has its goroutine schedule.
func (s *schedule) run(ctx context.Context, running *sync.WaitGroup) {
	c := s.c
	s.start = time.Now()
	for {
		f, draw := s.next()
		if !s.waitUntil(ctx, f.At) {
			return
		}
		f.At += s.paused
		var targets []string
		injector := injectors[Fault(f.Kind)]
		if injector.isAtPoint && !c.fixed && !s.points.aim(&f, draw) {
			continue
		}
		if injector.targets != nil {
			targets = injector.targets(c)
		}
		if !c.fixed && len(targets) > 0 {
			f.Target = targets[draw%len(targets)]
		}
		if injector.waits && f.Target != "" {
			targets = c.appHosts()
		}
		c.respond(appreplay.Report{Faults: []appreplay.Fault{f}})
		if slices.Contains(targets, f.Target) || injector.targets == nil && f.Target == "" {
			running.Go(func() { injector.inject(injection{c, ctx, f}) })
		} else if len(targets) > 0 || f.Target != "" {
			c.rejectPlan(fmt.Errorf("%v: the possible targets are %q", f, targets))
		}
	}
}

// waitUntil reports whether the schedule's clock reached at before ctx ended. For drawn faults, that clock
// stands still while the program is not ready. A plan's times already include those pauses.
func (s *schedule) waitUntil(ctx context.Context, at time.Duration) bool {
	for {
		now := time.Since(s.start)
		for ; s.nextTick <= now; s.nextTick += scheduleTick {
			s.tick()
		}
		due := at + s.paused
		if due <= now {
			return ctx.Err() == nil
		}
		if !sleep(ctx, min(due, s.nextTick)-now) {
			return false
		}
	}
}

func (s *schedule) tick() {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	s.points = pointList{all: s.c.points.all, repeated: s.c.points.repeated}
	if !s.c.isReadyForFaults() && !s.c.fixed {
		s.paused += scheduleTick
	}
}

// next returns the next fault, and a number that selects its target.
func (s *schedule) next() (appreplay.Fault, int) {
	c := s.c
	if !c.fixed {
		return s.nextDrawn()
	}
	for len(c.plan.Faults) > 0 && c.plan.Faults[0].Call <= s.call {
		f := c.plan.Faults[0]
		if c.plan.Faults = c.plan.Faults[1:]; f.Call == s.call {
			return f, 0
		}
	}
	return appreplay.Fault{At: c.options.Timeout + time.Hour}, 0 // never
}

// nextDrawn merges the faults at points with the others.
func (s *schedule) nextDrawn() (appreplay.Fault, int) {
	if s.upcoming == nil && len(s.kinds) > 0 {
		f, draw := s.draw(s.c.faultRandom)
		s.upcoming = &f
		s.upcomingDraw = draw
	}
	pointIsNext := len(s.atPoints.kinds) > 0 && (s.upcoming == nil || s.atPoints.nextAt < s.upcoming.At)
	if pointIsNext {
		f, draw := s.atPoints.draw()
		f.Call = s.call
		return f, draw
	}
	f := *s.upcoming
	s.upcoming = nil
	return f, s.upcomingDraw
}

func (s *schedule) draw(random *rand.Rand) (appreplay.Fault, int) {
	if len(s.round) == 0 {
		// A round begins after the previous one has ended, which lets the application make progress.
		s.round, s.last = random.Perm(len(s.kinds)), s.roundEnd
		if s.c.crashPointsFirst {
			s.moveCrashPointsForward()
		}
	}
	kind := s.kinds[s.round[0]]
	injector := injectors[kind]
	s.round = s.round[1:]
	s.last += between(random, 0, 2*s.c.options.FaultInterval).Round(time.Millisecond)
	shortest := cmp.Or(injector.shortest, injector.longest/4)
	f := appreplay.Fault{Kind: string(kind), Call: s.call, At: s.last,
		For: between(random, shortest, injector.longest).Round(time.Millisecond)}
	if len(injector.delays) > 0 {
		f.After = injector.delays[random.IntN(len(injector.delays))]
	}
	s.roundEnd = max(s.roundEnd, f.At+f.For)
	if s.c.inRealTime() && slices.Contains(crashPointKinds, kind) {
		f.For = realTimeCrashWait
	}
	return f, int(random.Int32())
}

// moveCrashPointsForward gives the crash points every other place at the start of the round. They find most bugs
// of applications, and a run in real time often ends before its first round does.
func (s *schedule) moveCrashPointsForward() {
	isCrashPoint := func(index int) bool { return slices.Contains(crashPointKinds, s.kinds[index]) }
	round := slices.DeleteFunc(slices.Clone(s.round), isCrashPoint)
	place := 0
	for _, index := range s.round {
		if isCrashPoint(index) {
			round = slices.Insert(round, min(place, len(round)), index)
			place += 2
		}
	}
	s.round = round
}

// checkPlan rejects the faults of a file that no run of the test could inject.
func (c *Cluster) checkPlan() {
	for _, f := range c.plan.Faults {
		err := c.checkKind(Fault(f.Kind))
		if err == nil && f.After != 0 && injectors[Fault(f.Kind)].delays == nil {
			err = fmt.Errorf("the fault %q has no field after", f.Kind)
		}
		if err == nil && f.Point != "" && !injectors[Fault(f.Kind)].isAtPoint {
			err = fmt.Errorf("the fault %q has no field point", f.Kind)
		}
		if err == nil && f.Skip != 0 && !injectors[Fault(f.Kind)].waits {
			err = fmt.Errorf("the fault %q has no field skip", f.Kind)
		}
		if err == nil && f.After == 0 && (Fault(f.Kind) == SlowLink || Fault(f.Kind) == SlowHandlers) {
			err = fmt.Errorf("the fault %q needs a delay, such as after=100ms", f.Kind)
		}
		if err != nil {
			c.rejectPlan(err)
			c.t.FailNow()
		}
	}
}

func (c *Cluster) rejectPlan(err error) {
	c.respond(appreplay.Report{Invalid: err.Error()})
	c.t.Errorf("%s: %v", c.plan.Path, err)
}
