// Package logtime is the time that a replicated log tells by itself: each entry
// carries a moment, stamped by the leader that proposed it, and what grows old is
// reckoned by those alone.
//
// Invariants
//   - Time never falls along a log.
//   - Nothing grows old by a step of a wall clock. While the leader's differs from
//     the others', and after a step against its monotonic clock, entries get the last
//     good time and as much more as the leader's monotonic clock ran since; the step
//     from there back to the wall clock, be it of days, is no age.
//   - A log that is ahead of the wall clock goes on by the monotonic clock, a little
//     slower, until the wall clock has caught up.
//
// Units: nanoseconds, model.Wall in the log, model.Mono at a leader.
package logtime

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Clock is the replicated time: a function of the entries alone.
type Clock struct {
	Time      model.Wall // the greatest in the log
	Aged      model.Wall // what ages are reckoned by: runs as Time does, save for steps
	Untrusted bool       // the last entry's time was not a wall clock's
}

// Move takes an entry's time in.
func (c *Clock) Move(at model.Wall, untrusted bool) {
	if at > c.Time {
		if !c.Untrusted {
			c.Aged += at - c.Time
		}
		c.Time = at
	}
	c.Untrusted = untrusted
}

// Code implements wire.Coder.
func (c *Clock) Code(w *wire.Codec) {
	wire.Int(w, &c.Time)
	wire.Int(w, &c.Aged)
	w.Bool(&c.Untrusted)
}

const (
	// A log that is ahead of the wall clock runs slower by one part in catchUpShare.
	catchUpShare = 10
	// recordAheadEvery is how much of such a log's time a change of leader may lose.
	recordAheadEvery = model.Wall(5 * time.Minute)

	maxSkew = model.Wall(model.DefaultMaxSkew)
)

// Reading is what a leader's clocks show at one moment.
type Reading struct {
	Mono            model.Mono
	Wall            model.Wall
	WallTrusted     bool
	LastForwardStep model.Wall // when the wall clock last stepped forward; 0: never
}

// Source gives a leader's entries their times.
type Source struct {
	base  model.Wall // the last trusted time; before that, the log's time
	since model.Mono // when that was
}

// NewSource is for a leader that begins now, with a log that has come to this time.
func NewSource(now model.Mono, log model.Wall) Source { return Source{base: log, since: now} }

// Stamp is the time of the next entry, given the clock as it will be before it.
func (s *Source) Stamp(now Reading, log *Clock) (at model.Wall, untrusted bool) {
	elapsed := model.Wall(max(0, now.Mono-s.since))
	expected := s.base + elapsed
	if !now.WallTrusted || !log.Untrusted && now.steppedSince(log.Time) {
		return max(log.Time, expected), true
	}
	at = now.Wall
	if slowed := expected - elapsed/catchUpShare; slowed-at > maxSkew {
		at = slowed
	}
	s.base, s.since = at, now.Mono
	return max(log.Time, at), false
}

func (r Reading) steppedSince(t model.Wall) bool {
	return t < r.LastForwardStep-maxSkew
}

// NeedsEntry reports whether the leader should propose an entry only for its time. An idle log must
// record a step before a restart makes it look like downtime, and must resume aging afterwards.
func (s *Source) NeedsEntry(now Reading, log *Clock) bool {
	at, untrusted := s.Stamp(now, log)
	return untrusted != log.Untrusted || !untrusted && at-now.Wall > maxSkew && at-log.Time >= recordAheadEvery
}

// UncountedAge returns how long this leader has seen the log's age stand still.
func (s *Source) UncountedAge(now model.Mono, log *Clock) model.Wall {
	if !log.Untrusted {
		return 0
	}
	return model.Wall(max(0, now-s.since))
}
