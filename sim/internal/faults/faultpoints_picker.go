package faults

import (
	"math/bits"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// The code in faultpoints*.go injects faults at the operations that nodes perform, instead of at random times.
//
// The world reports each operation with its kind. A fault point is the nth operation of a kind
// since the faults began. An Injector either draws points while the run goes on, or is given them
// as strikes; given the strikes that it drew, it repeats the run. All lists the faults for the
// points of a finished run.
//
// The kinds come from the run, so a new file, call or log command is covered without a change.
// A kind starts with its class:
//
//	disk, recovery  a file system call of a running or a starting node
//	store           a request to the object store
//	send            a raft message or a call to another node
//	request, reply  a client's request arrives, or is answered
//	compute         a worker filters, decompresses or encodes messages
//	log             a log entry becomes durable
//	step            a node wins an election or passes a probe
//
// When points are drawn, a kind that occurs once is at least as likely to be hit as one that occurs
// all the time. Half of the faults wait for a few more operations of the node, and a fifth recur at
// the next operation of their kind. Most end before the next one begins, so that procedures reach
// their later steps. An error can last for seconds, which leaves a node reachable but behind, or
// unable to do one thing. A delay holds back one packet, response or job while others overtake it.

// picker draws fault points while a run goes on.
//
// An operation's chance is proportional to the time since the last one of its kind. These times add up
// to the length of the run for every kind, so a kind that occurs once is hit as often as one that
// occurs all the time. A weight then favors the rare kinds further, because most runs lack them.
type picker struct {
	w          *world.World
	rand       *random.Stream
	interrupts *random.Stream
	every      time.Duration // mean time between faults; 0: none
	began      time.Duration
	election   time.Duration

	// A run concentrates on some kinds of operations and faults, so that it hits those repeatedly.
	oneIn  int
	faults []string

	// Most faults are left alone until they end. Otherwise no procedure would get to its later steps.
	quietUntil time.Duration
	weights    int64       // of all eligible kinds so far
	countdown  map[int]int // by node: operations until a postponed fault
}

// history is the picker's state for one kind of operation.
type history struct {
	weight int64 // 0: the run leaves this kind alone
	last   time.Duration
	repeat bool // the next one gets a fault, too
}

const (
	maxWeight = 60
	// minWeights stands for the kinds that have not occurred yet at the start of a run.
	minWeights = 8 * maxWeight
	maxDelay   = 4 * time.Second // longer than the nodes' timeouts for a retry
)

func newPicker(w *world.World, every time.Duration) *picker {
	p := &picker{w: w, rand: w.Stream("fault points"), interrupts: w.Stream("interrupts"), every: every,
		began: w.Loop.Now, election: core.Config{Timing: w.Opts.Timing}.WithDefaults().Timing.Election,
		countdown: map[int]int{}}
	p.oneIn = random.Pick(p.rand, 1, 1, 3, 8)
	p.faults = slices.DeleteFunc(slices.Clone(faultMix), func(string) bool { return p.rand.IntN(2) == 0 })
	return p
}

func (p *picker) discover(k *kind) {
	if k.last = p.began; p.rand.IntN(p.oneIn) == 0 {
		k.weight = maxWeight
		p.weights += maxWeight
	}
}

// pick returns the fault for an operation that has just been counted, if it gets one.
func (p *picker) pick(op world.Operation, k *kind) (config.Strike, bool) {
	if p.every == 0 {
		return config.Strike{}, false
	}
	node, hit := op.Node.Index, k.repeat
	if left := p.countdown[node]; left > 0 {
		p.countdown[node], hit = left-1, hit || left == 1
	}
	if p.due(k) && p.w.Loop.Now >= p.quietUntil {
		// Half of the faults wait for some more operations of the node. That reaches the common
		// operations inside a rare procedure, and the later ones of a burst.
		if wait := random.Pick(p.rand, 0, 0, 0, 1+p.rand.IntN(3), 1+p.rand.IntN(10), 1+p.rand.IntN(40)); wait > 0 {
			p.countdown[node] = wait
		} else {
			hit = true
		}
	}
	if !hit {
		return config.Strike{}, false
	}
	k.repeat = p.rand.IntN(5) == 0 // the retry, or the successor, meets a fault at the same step
	f := p.draw(p.rand, op, k, p.faults)
	if p.rand.IntN(4) > 0 {
		p.quietUntil = max(p.quietUntil, p.w.Loop.Now+f.For)
	}
	return f, true
}

func (p *picker) due(k *kind) bool {
	if k.weight == 0 {
		return false
	}
	gap, weight := p.w.Loop.Now-k.last, maxWeight/int64(bits.Len64(k.count))
	p.weights += weight - k.weight
	k.last, k.weight = p.w.Loop.Now, weight
	total := max(p.weights, minWeights/int64(p.oneIn))
	return gap > 0 && p.rand.Int64N(total*max(1, p.every.Microseconds())) < weight*gap.Microseconds()
}

// interrupt draws the faults of the options that give a fixed rate to store requests or upgrade steps.
// A replay has these options too, and draws the same faults again.
func (p *picker) interrupt(op world.Operation, k *kind) (config.Strike, bool) {
	var rate random.Rate
	switch {
	case op.Class == world.ClassStore:
		rate = p.w.Opts.Objects.Interrupt
	case op.Verb == string(probe.UpgradePreparing) || op.Verb == string(probe.UpgradeFinalizing):
		rate = p.w.Opts.Operator.Upgrade.Interrupt
	}
	if rate == 0 || !p.interrupts.Hit(rate) {
		return config.Strike{}, false
	}
	return p.draw(p.interrupts, op, k, faultMix), true
}

// draw chooses one of the given faults that applies to the operation, or else a crash.
func (p *picker) draw(s *random.Stream, op world.Operation, k *kind, faults []string) config.Strike {
	faults = slices.DeleteFunc(slices.Clone(faults), func(f string) bool { return !applies(&p.w.Opts, f, op.Class) })
	f := config.Strike{Kind: config.StrikeCrash, On: k.name, Nth: k.count, At: p.w.Loop.Now - p.began}
	if len(faults) > 0 {
		f.Kind = random.Pick(s, faults...)
	}
	// Too short to be noticed, about long enough for an election, or longer than most timeouts.
	short, election := s.Between(time.Millisecond, p.election/2), s.Between(p.election, 3*p.election)
	long := s.Between(time.Second, maxDelay)
	f.For = random.Pick(s, short, short, short, election, election, election, election, long)
	f.Draw = s.Uint64N(6)
	switch f.Kind {
	case config.StrikeError: // a lasting one leaves a node reachable, but behind or unable to do one thing
		f.For, f.OnPeer = random.Pick(s, 0, 0, f.For, long), op.Peer != nil && s.IntN(2) == 0
	case config.StrikeDelay: // it stops little else
		f.For = random.Pick(s, f.For, long)
	case config.StrikeHold:
	case config.StrikeOneWay:
		f.OnPeer = s.IntN(2) == 0
	case config.StrikeCrash, config.StrikePowerCut, config.StrikeWipe:
		f.Unsynced = []string{string(p.w.DrawUnsynced(s))}
		fallthrough
	default:
		f.OnPeer = s.IntN(4) == 0
	}
	f.For = f.For.Round(time.Millisecond)
	return f
}
