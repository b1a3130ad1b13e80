package config

import (
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// Strike is one fault, spelled out: a run that is given the strikes of another in
// place of habits does the same things at the same times.
type Strike struct {
	At   time.Duration // since faults began
	For  time.Duration // until it is mended, if it is to be mended
	Kind string        // one of StrikeKinds
	Node model.NodeID  // whom it befalls; empty: all
	Peer model.NodeID  // the other end of a link

	Unsynced []string      // of a crash; of a power cut one per node; of harm that begins with one
	Again    bool          // of a crash: power fails once more just after recovery
	By       time.Duration // of a jump
	Free     uint64        // bytes left on a full disk
	Call     string        // which call of a disk fails: sync, write, read
	Where    string        // on files of which prefix
	Draw     uint64        // damage is drawn from it
	Stays    bool          // damage: the node is not started before it is mended

	// A strike with On waits for the Nth operation of that kind since faults began, instead of for At.
	// It has no Node or Peer: it befalls the operation's node or, with OnPeer, the receiver of its
	// packet. For other operations, Draw selects the peer and the way in which a store write fails.
	On     string
	Nth    uint64
	OnPeer bool
}

// The kinds of strikes.
const (
	StrikeCrash    = "crash"
	StrikePowerCut = "power-cut"
	StrikePause    = "pause"
	StrikeCut      = "cut"
	StrikeOneWay   = "one-way"
	StrikeIsolate  = "isolate"
	StrikeHold     = "hold"
	StrikeReset    = "reset"
	StrikeSlow     = "slow-disk"
	StrikeHang     = "hanging-disk"
	StrikeJump     = "jump"
	StrikeFreeze   = "freeze"
	StrikeBridge   = "bridge"
	StrikeSlowLink = "slow-link"
	StrikeRolling  = "rolling-restart"
	StrikeFull     = "full-disk"
	StrikeFail     = "failing-disk"
	StrikeDamage   = "damage"
	StrikeWipe     = "wipe"
	StrikeSetBack  = "set-back"
	StrikeAstray   = "astray"

	StrikeDiskCrash = "disk-crash"
	// StrikeClockStep moves the wall clocks of Node and all later nodes, and back unless Stays is set.
	StrikeClockStep = "clock-step"
	// StrikeSegmentDamage truncates, deletes or replaces segment files, or gives them bad sectors.
	StrikeSegmentDamage = "segment-damage"
	// StrikeCPULimit gives a node so little CPU time that its events queue up.
	StrikeCPULimit = "cpu-limit"
	// StrikeBlockedLoop stops a node's event loop, but not its other threads.
	StrikeBlockedLoop = "blocked-loop"
	// StrikeRestart stops a node gracefully.
	StrikeRestart = "restart"
	// StrikeDowngrade restarts a node on an older release.
	StrikeDowngrade = "downgrade"
	// StrikeError fails an operation or loses its packet; with For, also the later ones of its kind. It needs On.
	StrikeError = "error"
	// StrikeDelay delays a packet, a response, or the completion of disk, store or compute work. It needs On.
	StrikeDelay = "delay"
)

// StrikeKinds are all kinds of strikes.
func StrikeKinds() []string {
	return []string{StrikeCrash, StrikePowerCut, StrikePause, StrikeCut, StrikeOneWay, StrikeIsolate, StrikeHold,
		StrikeReset, StrikeSlow, StrikeHang, StrikeJump, StrikeFreeze, StrikeBridge, StrikeSlowLink, StrikeRolling,
		StrikeFull, StrikeFail, StrikeDamage, StrikeWipe, StrikeSetBack, StrikeAstray, StrikeDiskCrash, StrikeClockStep,
		StrikeRestart, StrikeDowngrade, StrikeError, StrikeDelay, StrikeSegmentDamage, StrikeCPULimit,
		StrikeBlockedLoop}
}

// UnsyncedAt is what a strike says of the i-th node's unsynced data.
func (k *Strike) UnsyncedAt(i int) Unsynced {
	if len(k.Unsynced) == 0 {
		return LoseUnsynced
	}
	return Unsynced(k.Unsynced[min(i, len(k.Unsynced)-1)])
}

// String is a strike as a scenario's command.
func (k *Strike) String() string {
	w := words{"strike", k.Kind}
	if k.Node != "" {
		w.add(string(k.Node))
	}
	if k.Peer != "" {
		w.add(string(k.Peer))
	}
	if k.On == "" {
		w.named("at", k.At.String())
	} else {
		w.named("on", k.On)
		w.named("nth", uitoa(k.Nth))
	}
	if k.OnPeer {
		w.named("peer", "true")
	}
	if k.For > 0 {
		w.named("for", k.For.String())
	}
	if len(k.Unsynced) > 0 {
		w.named("unsynced", strings.Join(k.Unsynced, ","))
	}
	if k.Again {
		w.named("again", "true")
	}
	if k.By != 0 {
		w.named("by", k.By.String())
	}
	if k.Kind == StrikeFull {
		w.named("free", uitoa(k.Free))
	}
	if k.Call != "" {
		w.named("call", k.Call)
	}
	if k.Where != "" {
		w.named("where", k.Where)
	}
	if k.Draw != 0 {
		w.named("draw", uitoa(k.Draw))
	}
	if k.Stays {
		w.named("stays", "true")
	}
	return w.String()
}

// words are a command being written.
type words []string

// String is the command.
func (w words) String() string { return strings.Join(w, " ") }

func (w *words) add(word string)          { *w = append(*w, word) }
func (w *words) named(name, value string) { *w = append(*w, name+"="+value) }

// Plan is a run's options with the strikes that befell it in place of its habits.
func Plan(o Options, strikes []Strike) Options {
	o = o.Clone()
	o.Planned, o.Strikes, o.Faults = true, strikes, FaultOptions{}
	o.Harm = HarmOptions{Replay: o.Harm.Replay, Full: o.Harm.Full, FailFor: o.Harm.FailFor,
		MixedSettings: o.Harm.MixedSettings, Capacity: o.Harm.Capacity, StopDelay: o.Harm.StopDelay}
	return o
}
func (k Strike) Clock() bool {
	return k.Kind == StrikeJump || k.Kind == StrikeFreeze || k.Kind == StrikeClockStep
}

// Clocks says that wall clocks may be moved or stopped; clock that a strike does so.
func (f *FaultOptions) Clocks() bool { return f.Jump > 0 || f.Freeze > 0 || f.ClockStep > 0 }

// Unsynced says what a crash does to data that was written and not synced.
type Unsynced string

// Fates of unsynced data.
const (
	KeepUnsynced Unsynced = "keep" // only the process dies
	LoseUnsynced Unsynced = "lose" // a power cut at its worst
	TearUnsynced Unsynced = "torn" // any part of it stays, in any order, cut anywhere
)
