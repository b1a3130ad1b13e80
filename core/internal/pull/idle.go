package pull

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// The idle ranges of an ordered member (see call.IdleGrant) and their watches outlast its pull. A round reads only
// those that may have messages.

const (
	// A member's ranges are forgotten after one to two idleSweepIntervals without a pull.
	idleSweepInterval = 2 * time.Second
	// maxIdleRanges bounds those of all members. Beyond it, further members get complete grants.
	maxIdleRanges = 1 << 19
)

// Watcher is the part of watch.Watcher that is used between pulls.
type Watcher interface {
	Watch(at watch.Position, waiter *watch.Waiter, index int) (isWaiting bool)
}

// idleRange is watched, a candidate, or both, for as long as it is granted.
type idleRange struct {
	call.Range
	group       model.GroupID
	isGranted   bool
	isWatched   bool
	isCandidate bool
}

// idleSet has one member's idle ranges.
type idleSet struct {
	watcher Watcher
	waiter  *watch.Waiter
	grant   call.GrantID // of the ranges; 0: the next grant must be complete
	ranges  []idleRange
	index   map[model.Partition]int

	candidates []int // ranges that may have messages
	opened     int   // candidates that the current round has scans for
	onReady    func()

	user    *pull // the latest; while it runs, no other pull can use the set
	wasUsed bool  // since the last sweep
	hintAt  model.Mono
}

// idleSets has the sets of a node's members.
type idleSets struct {
	byMember map[pipelineKey]*idleSet
	ranges   int
	sweepAt  model.Mono // if there are any
}

// requestIncremental reserves the member's idle set for a round, and returns what its grant asks for.
func (p *pull) requestIncremental() call.Incremental {
	reliesOnWatcher := p.Watcher != nil && p.req.Wait >= minTrustedWait && !p.req.Peek
	if !reliesOnWatcher || p.shared() {
		return call.Incremental{}
	}
	set := p.idleSets.byMember[p.key()]
	switch {
	case set == nil:
		return call.Incremental{On: p.idleSets.ranges < maxIdleRanges}
	case !set.isFreeFor(p):
		return call.Incremental{}
	}
	set.user, set.wasUsed, set.onReady = p, true, nil
	return call.Incremental{On: true, Base: set.grant}
}

func (set *idleSet) isFreeFor(p *pull) bool { return set.user == p || set.user.h.Ended() }

// takeIdleGrant updates the member's idle set from the round's grant.
func (r *round) takeIdleGrant() {
	sets, key, grant := &r.idleSets, r.key(), r.granted.Idle
	set := sets.byMember[key]
	if set != nil && set.user == r.pull && (grant == nil || grant.Base == 0) {
		sets.forget(set)
		delete(sets.byMember, key)
		set = nil
	}
	if grant == nil {
		return
	}
	switch {
	case set == nil:
		set = sets.add(key, r.pull)
	case set.user != r.pull:
		// A concurrent pull of the member has made a set since this one asked. Read as if the grant were complete.
		r.granted.Ranges = slices.Concat(r.granted.Ranges, grant.Idle)
		r.granted.Idle = nil
		return
	default:
		r.Probe.Hit(probe.GrantIncremental)
	}
	before := len(set.ranges)
	set.update(grant, r.topic)
	sets.ranges += len(set.ranges) - before
	r.idle = set
}

func (sets *idleSets) add(key pipelineKey, user *pull) *idleSet {
	if len(sets.byMember) == 0 {
		sets.byMember = map[pipelineKey]*idleSet{}
		sets.sweepAt = user.h.Now().Add(idleSweepInterval)
	}
	set := &idleSet{watcher: user.Watcher, index: map[model.Partition]int{}, user: user, wasUsed: true}
	set.waiter = watch.NewWaiter(set.wake)
	sets.byMember[key] = set
	return set
}

func (sets *idleSets) forget(set *idleSet) {
	set.waiter.Stop()
	sets.ranges -= len(set.ranges)
}

func (set *idleSet) update(grant *call.IdleGrant, topic *model.Topic) {
	set.grant = grant.ID
	for _, p := range grant.Busy {
		if i, exists := set.index[p]; exists {
			set.ranges[i].isGranted = false
		}
	}
	for _, granted := range grant.Idle {
		if int(granted.Partition) >= len(topic.Partitions) {
			set.grant = 0 // the local catalog is behind, and the coordinator would not list the range again
			continue
		}
		i, exists := set.index[granted.Partition]
		if !exists {
			i = len(set.ranges)
			set.index[granted.Partition] = i
			set.ranges = append(set.ranges, idleRange{group: topic.Partitions[granted.Partition]})
		}
		set.ranges[i].Range = granted
		set.ranges[i].isGranted = true
		set.addCandidate(i)
	}
}

func (set *idleSet) addCandidate(i int) {
	if !set.ranges[i].isCandidate {
		set.ranges[i].isCandidate = true
		set.candidates = append(set.candidates, i)
	}
}

// watch reports false if the range has messages.
func (set *idleSet) watch(i int) bool {
	ir := &set.ranges[i]
	ir.isWatched = set.watcher.Watch(watch.Position{Group: ir.group, Offset: ir.From}, set.waiter, i)
	return ir.isWatched
}

func (set *idleSet) wake(changed []int) {
	for _, i := range changed {
		set.ranges[i].isWatched = false
		if set.ranges[i].isGranted && !set.watch(i) {
			set.addCandidate(i)
		}
	}
	if ready := set.onReady; ready != nil && set.hasUnopened() && !set.user.h.Ended() {
		ready()
	}
}

func (set *idleSet) hasUnopened() bool { return set.opened < len(set.candidates) }

// openCandidates adds the idle ranges that are worth a read to a new round, and puts all its scans in their turn.
func (r *round) openCandidates() {
	set := r.idle
	set.candidates = slices.DeleteFunc(set.candidates, func(i int) bool {
		ir := &set.ranges[i]
		isEmpty := ir.isGranted && r.hasNoMessages(ir.group, ir.From) && (ir.isWatched || set.watch(i))
		ir.isCandidate = ir.isGranted && !isEmpty
		return !ir.isCandidate
	})
	set.opened = 0
	r.open = append(r.open, set.open()...)
	first := r.granted.Idle.First
	slices.SortFunc(r.open, func(a, b *scan) int {
		return cmp.Compare(a.rest.Partition-first, b.rest.Partition-first) // those below first wrap around
	})
}

// open returns scans for the candidates that have none in this round.
func (set *idleSet) open() []*scan {
	scans := make([]*scan, 0, len(set.candidates)-set.opened)
	for _, i := range set.candidates[set.opened:] {
		scans = append(scans, &scan{rest: set.ranges[i].Range, group: set.ranges[i].group})
	}
	set.opened = len(set.candidates)
	return scans
}

// Next is when Tick has something to do.
func (s *Service) Next() model.Mono {
	if len(s.idleSets.byMember) == 0 {
		return model.Never
	}
	return s.idleSets.sweepAt
}

// Tick forgets the idle ranges of members that no longer pull here.
func (s *Service) Tick(now model.Mono) {
	if now < s.Next() {
		return
	}
	sets := &s.idleSets
	sets.sweepAt = now.Add(idleSweepInterval)
	maps.DeleteFunc(sets.byMember, func(_ pipelineKey, set *idleSet) bool {
		isUnused := !set.wasUsed && set.user.h.Ended()
		set.wasUsed = false
		if isUnused {
			sets.forget(set)
		}
		return isUnused
	})
}

// Audit checks that no idle range can get a message unnoticed.
func (s *Service) Audit(a *audit.Report) {
	total := 0
	for _, set := range s.idleSets.byMember { // order: see audit.Report
		total += len(set.ranges)
		isNeglected := func(ir idleRange) bool { return ir.isGranted && !ir.isWatched && !ir.isCandidate }
		a.Require("an idle range is watched or due for a read", !slices.ContainsFunc(set.ranges, isNeglected))
	}
	a.Equal("idle ranges", s.idleSets.ranges, total)
	a.Pending("members with idle ranges", len(s.idleSets.byMember))
}
