package apptest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
)

// A point is a place in a program at which a fault can strike: a SQL statement, an HTTP call or a crash point.
// The schedule learns the points as the programs pass them, and aims each fault at one. A rare point is thus hit
// as often as one in a polling loop.

const (
	// maxPoints limits the list of points. Further ones are hit only by faults that name no point.
	maxPoints = 1000
	// maxPointName is in characters.
	maxPointName = 60
)

// point is a point together with a kind of fault that can strike there.
type point struct {
	kind       Fault
	host, name string
}

// pointList is guarded by Cluster.mu.
type pointList struct {
	passes   map[point]pointPasses
	all      []point // only grows
	repeated []point // only grows; one process has passed each twice, so it is no part of the program's start
}

type pointPasses struct {
	by         *Process // the latest
	isRepeated bool
}

func (l *pointList) note(at point, by *Process) {
	before, isKnown := l.passes[at]
	if before.isRepeated || (!isKnown && len(l.all) == maxPoints) {
		return
	}
	if !isKnown {
		l.all = append(l.all, at)
	}
	isRepeated := before.by == by
	if isRepeated {
		l.repeated = append(l.repeated, at)
	}
	l.passes[at] = pointPasses{by, isRepeated}
}

// aim sets the target and point of a fault from a random number. It reports false if no program has such a point.
func (l *pointList) aim(f *appreplay.Fault, draw int) bool {
	// One fault in eight can also go to a point that has been passed only once.
	candidates := pointsOfKind(l.repeated, Fault(f.Kind))
	if draw%8 == 0 || len(candidates) == 0 {
		candidates = pointsOfKind(l.all, Fault(f.Kind))
	}
	if len(candidates) == 0 {
		return false
	}
	chosen := candidates[draw/8%len(candidates)]
	f.Target = chosen.host
	f.Point = chosen.name
	return true
}

func pointsOfKind(points []point, kind Fault) []point {
	return slices.DeleteFunc(slices.Clone(points), func(at point) bool { return at.kind != kind })
}

// pointDraws is the sequence of faults at points. It runs beside that of the other faults, and comes in rounds too.
type pointDraws struct {
	kinds    []Fault
	random   *rand.Rand
	interval time.Duration // the longest pause
	round    []int         // indexes of the kinds that this round still lacks
	nextAt   time.Duration
}

// advance chooses the time of the next fault. It is a tick of the schedule, so that a fault that finds no point
// costs no sleep of its own, which a plan would lack.
func (d *pointDraws) advance() {
	d.nextAt += between(d.random, 0, d.interval).Truncate(scheduleTick) + scheduleTick
}

func (d *pointDraws) draw() (appreplay.Fault, int) {
	if len(d.round) == 0 {
		d.round = d.random.Perm(len(d.kinds))
	}
	kind := d.kinds[d.round[0]]
	d.round = d.round[1:]
	// A skip reaches the later passes of a loop, such as the second mail of a batch.
	skips := []int{0, 0, 1, 2}
	f := appreplay.Fault{Kind: string(kind), At: d.nextAt, For: injectors[kind].longest,
		Skip: skips[d.random.IntN(len(skips))]}
	d.advance()
	return f, int(d.random.Int32())
}

// pass records that the process is at a point, and returns the fault that strikes there, or nil.
func (p *Process) pass(kind Fault, name string) *injection {
	c := p.cluster
	at := point{kind, p.app.host, fmt.Sprintf("%.*s", maxPointName, name)}
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.isDoomed.Load() {
		return nil
	}
	c.points.note(at, p)
	p.app.notePoint()
	f := c.takeArmed(kind, at.host, name)
	if f != nil {
		p.app.hasMetPointFault = true
	}
	return f
}

// crashAt is a point of a fault that kills. In a dead process, it does not return before the test is over.
func (p *Process) crashAt(kind Fault, name string) error {
	if err := p.stopIfDead(); err != nil {
		return err
	}
	if f := p.pass(kind, name); f != nil && p.requestKill(fmt.Sprintf("%s %q", kind, name)) {
		f.noteEffect()
	}
	if p.isDoomed.Load() {
		<-p.dead
	}
	return p.stopIfDead()
}

// failAt is a point of a fault that makes an operation fail. It returns the error to inject, or nil.
func (p *Process) failAt(kind Fault, name string) error {
	f := p.pass(kind, name)
	if f == nil {
		return nil
	}
	f.logFault(markFault, p.app.host, 0, "%s %q in %s", kind, name, p.app.host)
	return fmt.Errorf("injected fault: %s", kind)
}
