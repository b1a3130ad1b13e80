package config

import (
	"time"

	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// focused builds a short run that uses a few features hard (swarm testing).
type focused struct {
	*Options
	s     *random.Stream
	mixed Options // the same seed's long run, from which features take their details
}

// A focused run has one or two features that clients use, and one to three that concern the cluster.
// Repetition makes a feature more likely.
var (
	clientFeatures = []func(*focused){
		(*focused).producers, (*focused).ordered, (*focused).orderedWork, (*focused).orderedWork, (*focused).sharedWork,
		(*focused).sharedWork, (*focused).sharedWork, (*focused).seeks, (*focused).filters, (*focused).lifecycles,
	}
	clusterFeatures = []func(*focused){
		(*focused).failovers, (*focused).moves, (*focused).copies, (*focused).membership,
		(*focused).repair, (*focused).retention, (*focused).tiering, (*focused).restore, (*focused).restore,
		(*focused).upgrade, (*focused).upgrade, (*focused).topics, (*focused).fullDisks, (*focused).lostData,
		(*focused).clocks, (*focused).timedFaults,
	}
)

// focus keeps a mixed run's limits, delays and rare code paths, and replaces its workload and faults.
func focus(s *random.Stream, mixed Options) Options {
	o := mixed.Clone()
	f := &focused{&o, s, mixed}
	f.reset()
	random.Pick(s, clientFeatures...)(f)
	if f.oneIn(4) {
		random.Pick(s, clientFeatures...)(f)
	}
	for range random.Pick(s, 1, 1, 2, 2, 3) {
		random.Pick(s, clusterFeatures...)(f)
	}
	if f.oneIn(4) { // this stops nothing for long, so it suits any feature
		f.Choices[choice.HandOver] = random.Pick[uint64](f.s, 4, 8, 16)
	}
	if f.oneIn(5) && o.Operator.WrongStore == 0 {
		o.Load.SetupFaults = f.between(30, 300)
	}
	drawScattered(&o)
	return o
}

func (f *focused) reset() {
	s, m := f.s, &f.mixed
	f.Safety = random.Pick(s, 6*time.Second, 9*time.Second, 12*time.Second)
	f.Nodes, f.Coordinators = random.Pick(s, 1, 3, 3, 3, 3, 3, 3, 3, 3, 5), random.Pick[uint32](s, 1, 1, 1, 2)
	f.Topics = []TopicOptions{{Name: "orders", Partitions: random.Pick[uint32](s, 1, 1, 2, 3),
		Replicas: min(uint32(f.Nodes), random.Pick[uint32](s, 1, 3, 3, 3, 3, 3, 3, 5))}}
	f.Work, f.Operator, f.Objects = nil, OperatorOptions{}, ObjectOptions{}
	f.Faults = FaultOptions{Ambush: f.between(300, 1500), CrashFor: f.between(50, 1000), AimAtLeader: m.Faults.AimAtLeader}
	f.Harm = HarmOptions{Replay: m.Harm.Replay, MixedSettings: m.Harm.MixedSettings, StopDelay: m.Harm.StopDelay / 4}
	f.Load = LoadOptions{Operations: int(f.Safety/time.Second) * random.Pick(s, 15, 40), Producers: 1,
		Keys: m.Load.Keys, Payload: m.Load.Payload, Session: random.Pick(s, time.Second, time.Second, 2*time.Second),
		AckDeadline: random.Pick(s, time.Second, time.Second, 2*time.Second),
		Restart:     m.Load.Restart, Pace: random.Pick(s, 3, 6), Brief: 1}
	if f.oneIn(12) {
		f.Load.Brief = 0
	}
	if n, d := &f.Network, &f.Disk; !f.oneIn(3) { // a fast cluster gets through more steps between faults
		n.MaxDelay, n.ClientMaxDelay, n.Bandwidth = n.MaxDelay/8+n.MinDelay, n.ClientMaxDelay/4+n.ClientMinDelay, 0
		n.Loss, n.Damage, n.ClientLossOfRequest, n.ClientLossOfReply = 0, 0, 0, n.ClientLossOfReply/4
		d.MaxSync, d.Stall = d.MaxSync/4+d.MinSync, 0
	}
	t, l := &f.Timing, &f.Limits
	t.Heartbeat = f.between(75, 150)
	t.Election, t.TryTimeout, t.ReadIndexWait = 4*t.Heartbeat, 4*t.Heartbeat+100*time.Millisecond, time.Second
	t.CheckpointAfter = random.Pick(s, 500*time.Millisecond, 2*time.Second, time.Minute)
	t.ScrubEvery = random.Pick(s, 2*time.Second, 7*time.Second)
	l.FreeLow, l.FreeHigh = 1, 2
	l.CheckpointBytes = random.Pick(s, 4<<10, 16<<10, l.CheckpointBytes)
	l.SegmentAge = random.Pick(s, time.Second, l.SegmentAge)
	if f.oneIn(2) {
		f.smallSegments()
	}
}

func (f *focused) oneIn(n int) bool { return f.s.IntN(n) == 0 }

// between draws a duration from a range of milliseconds.
func (f *focused) between(lo, hi int) time.Duration {
	return time.Duration(lo+f.s.IntN(hi-lo+1)) * time.Millisecond
}

// some gives a random subset of the intervals, never an empty one, values from a range of milliseconds.
func (f *focused) some(lo, hi int, intervals ...*time.Duration) {
	certain := f.s.IntN(len(intervals))
	for i, interval := range intervals {
		if f.oneIn(len(intervals)+1) || i == certain {
			*interval = f.between(lo, hi)
		}
	}
}

// replicated gives the topic three replicas and the cluster at least so many nodes.
func (f *focused) replicated(nodes int) {
	f.Nodes, f.Topics[0].Replicas = max(f.Nodes, nodes), max(f.Topics[0].Replicas, 3)
}

// smallSegments makes a segment hold a few messages, and mostly the list a few segments.
func (f *focused) smallSegments() {
	f.Limits.SegmentBytes = max(1<<10, 2*int64(f.Load.Payload))
	f.Limits.MaxSegments = random.Pick(f.s, 8, 8, f.Limits.MaxSegments)
	f.Limits.SegmentQueueBytes = 4 * max(2<<10, f.Limits.SegmentBytes)
}

func (f *focused) producers() {
	l := &f.Load
	l.Producers, l.Plain, l.Rivals, l.Readers = 1+f.s.IntN(3), f.s.IntN(2), f.s.IntN(2), f.s.IntN(2)
	l.Compressed, l.Operations = f.mixed.Load.Compressed, 2*l.Operations
}

func (f *focused) ordered() {
	l := &f.Load
	l.Subscriptions, l.Consumers, l.Raw, l.Describers = 1, 1+f.s.IntN(3), f.s.IntN(3), f.s.IntN(2)
	l.Operations *= 2
}

func (f *focused) work(shared bool) {
	w := WorkOptions{Shared: shared, KeyOrdered: shared && f.oneIn(3), Attempts: random.Pick[uint32](f.s, 0, 1, 2, 3, 5),
		MemberLimit: random.Pick[uint32](f.s, 0, 2, 5), Limit: random.Pick[uint32](f.s, 0, 0, 4, 12),
		Workers: 1 + f.s.IntN(3), Consumers: random.Pick(f.s, 0, 0, 1, 2), Seekers: random.Pick(f.s, 0, 0, 0, 1)}
	if !shared {
		w.Attempts = max(w.Attempts, 2)
	}
	// What an order promises shows only between the handlers of several members, when a seek or a move interrupts them.
	if keepsOrder := !shared || w.KeyOrdered; keepsOrder && f.oneIn(2) {
		w.Consumers, w.Workers, w.Seekers = 3, 0, f.s.IntN(2)
	}
	if w.Attempts > 0 {
		w.Poison = random.Pick[uint64](f.s, 3, 10)
		w.drawBreaker(f.s)
	}
	if !shared && w.Consumers > 0 && f.oneIn(2) { // see drawRepeats
		f.Choices[choice.AskedAgain], w.Lease = choice.Sites()[choice.AskedAgain], 4*time.Second
	}
	f.Work = append(f.Work, w)
}

func (f *focused) orderedWork() { f.work(false) }

func (f *focused) sharedWork() {
	f.work(true)
	if f.oneIn(2) { // most of its timers end in a proposal
		f.Choices[choice.ProposalsLost] = random.Pick[uint64](f.s, 8, 16)
	}
}

func (f *focused) seeks() {
	l := &f.Load
	l.Subscriptions, l.Consumers, l.Raw, l.Seekers, l.Keepers = 1, 1, f.s.IntN(2), 1, f.s.IntN(2)
	l.Readers, l.Describers = f.s.IntN(2), f.s.IntN(2)
}

func (f *focused) filters() {
	l := &f.Load
	l.Subscriptions, l.Consumers, l.Raw = 1, 1+f.s.IntN(2), f.s.IntN(2)
	l.Filtered, l.Wanted, l.Filter = 1, random.Pick(f.s, 2, 2, 10, 1000), f.s.IntN(len(filters))
	l.Compressed, l.Operations = f.mixed.Load.Compressed, 2*l.Operations
}

// lifecycles creates subscriptions during the run, and lets some expire.
func (f *focused) lifecycles() {
	if f.Load.Latecomers = 1 + f.s.IntN(2); f.oneIn(2) {
		f.Load.Visitors, f.Load.Unused, f.Safety = 2, 6*time.Second, 12*time.Second
		f.Clock.MaxOffset = min(f.Clock.MaxOffset, 50*time.Millisecond)
	}
}

// failovers moves leadership often between nodes that stay up, so that they also get it back.
func (f *focused) failovers() {
	f.replicated(3)
	f.some(700, 2000, &f.Faults.Isolate, &f.Faults.Pause, &f.Operator.Transfer)
	f.Faults.IsolateFor, f.Faults.PauseFor, f.Faults.AimAtLeader = 2*f.Timing.Election, 2*f.Timing.Election, 9000
}

func (f *focused) moves() {
	f.replicated(4)
	f.some(500, 2000, &f.Operator.Move, &f.Operator.Move, &f.Operator.Drain)
	f.Operator.DrainFor = f.between(500, 3000)
	if f.oneIn(2) {
		f.Limits.WindowEntries = 4
	}
}

// copies makes replicas fall behind the log window, so that they need segments and a snapshot.
func (f *focused) copies() {
	f.replicated(3)
	f.Limits.WindowEntries = random.Pick(f.s, 2, 4, 8)
	f.some(800, 2500, &f.Faults.Crash, &f.Faults.Isolate, &f.Faults.OneWay, &f.Operator.Rebuild)
	f.Faults.IsolateFor, f.Faults.OneWayFor = f.between(200, 1000), f.between(200, 1000)
	f.Faults.Reset = random.Pick(f.s, 0, f.between(300, 1500))
}

func (f *focused) membership() {
	f.replicated(3)
	p := &f.Operator
	f.some(1000, 3000, &p.Join, &p.Join, &p.Rebuild, &p.Replace)
	p.JoinFor, p.Readdress, p.Discover = f.between(500, 2500), f.mixed.Operator.Readdress, f.mixed.Operator.Discover
}

// repair lets the reconciler replace failed nodes and spread replicas over racks.
func (f *focused) repair() {
	f.replicated(random.Pick(f.s, 4, 4, 4, 5, 6))
	p := &f.Operator.Placement
	*p = PlacementOptions{RepairAfter: time.Second, Racks: random.Pick(f.s, 0, 2, 3),
		CopyRate: f.mixed.Operator.Placement.CopyRate, MinReplicas: f.mixed.Operator.Placement.MinReplicas}
	f.some(1500, 3000, &f.Faults.Crash, &f.Faults.Crash, &p.Resize, &p.Pause, &f.Operator.Drain, &f.Operator.Join)
	f.Faults.CrashFor, f.Operator.DrainFor, f.Operator.JoinFor = f.between(1500, 4000), 2*time.Second, 2*time.Second
}

func (f *focused) retention() {
	f.smallSegments()
	f.Load.Readers = 1
	switch t := &f.Topics[0]; f.s.IntN(3) {
	case 0:
		t.RetentionTime = random.Pick(f.s, 2*time.Second, 4*time.Second)
		f.Clock.MaxOffset = min(f.Clock.MaxOffset, 50*time.Millisecond)
	case 1:
		t.RetentionBytes = uint64(f.Limits.SegmentBytes) * (1 + f.s.Uint64N(4))
	default:
		f.Operator.Retention = f.between(500, 2000)
	}
}

func (f *focused) tiering() {
	if f.Objects.Latency > 0 {
		return
	}
	drawStore(f.s, f.Options)
	b := &f.Objects
	b.Outage, b.OutageFor = b.Outage/4, b.OutageFor/4
	if f.oneIn(2) { // only fault points, so that the check for leftover objects mostly applies
		*b = ObjectOptions{Latency: b.Latency, LocalRetention: b.LocalRetention}
	}
	b.Disaster, b.Interrupt, b.LocalRetention = 0, 0, min(b.LocalRetention, time.Second)
	f.smallSegments()
	f.Timing.BackupEvery, f.Load.Readers = f.between(500, 1500), 1
	f.Operator.WrongStore = random.Pick[random.Rate](f.s, 0, 0, 0, 5000, 5000)
	if f.oneIn(3) {
		f.retention()
	}
}

func (f *focused) restore() {
	f.tiering()
	b := &f.Objects
	b.Disaster = random.Pick(f.s, f.s.Between(time.Second, f.Safety), f.s.Between(time.Second, f.Safety), time.Hour)
	b.RestoreFaults = random.Pick(f.s, 0, f.between(100, 1000), f.between(100, 1000))
	if f.oneIn(2) {
		drawStoreMistakes(f.s, b)
		b.CopyFor /= 3
	}
}

func (f *focused) upgrade() {
	f.Operator.Upgrade = UpgradeOptions{From: compat.Floor,
		Install: f.between(400, 1500), Finalize: random.Pick(f.s, 0, time.Second/2, time.Second),
		Interrupt: random.Pick[random.Rate](f.s, 0, 4000)}
}

// topics changes the catalog under the clients.
func (f *focused) topics() {
	p := &f.Operator
	f.some(500, 1500, &p.Topic, &p.Names, &p.Partitions, &p.Access)
	p.TopicFor, p.Access = f.between(100, 1500), p.Access/3
}

func (f *focused) fullDisks() {
	h, l := &f.Harm, &f.Limits
	if h.Full > 0 || h.Capacity > 0 {
		return
	}
	if f.oneIn(2) {
		h.Full, h.FullFor = f.between(1000, 3000), f.between(500, 2000)
		l.FreeLow, l.FreeHigh = 4<<10, 8<<10
		return
	}
	h.Capacity, f.Operator.FreeSpace, f.Load.Payload = 160<<10, f.between(1000, 3000), 2000
	l.FreeLow, l.FreeHigh = 64<<10, 96<<10
	l.StraightBytes = random.Pick(f.s, l.StraightBytes, f.Load.Payload/2)
}

func (f *focused) lostData() {
	f.replicated(3)
	h := &f.Harm
	f.some(1000, 3000, &h.Damage, &h.Damage, &h.Wipe, &h.SetBack, &h.Astray)
	h.DamageFor, h.WipeFor = f.between(50, 1000), f.between(50, 1000)
	h.SetBackFor, h.AstrayFor = f.between(500, 2000), f.between(300, 2000)
	if h.Damage > 0 { // only checkpointed segment files are damaged, and only one node's until they are repaired
		f.Timing.CheckpointAfter, f.Timing.ScrubEvery = 500*time.Millisecond, 2*time.Second
	}
}

func (f *focused) clocks() {
	c := &f.Faults
	f.some(1000, 3000, &c.Jump, &c.Freeze, &c.ClockStep)
	c.MaxJump, c.Jumpers = f.mixed.Faults.MaxJump, f.mixed.Faults.Jumpers
	c.FreezeFor, c.StepFor = f.between(100, 3000), f.between(500, 3000)
}

// timedFaults adds the faults that fault points do not have.
func (f *focused) timedFaults() {
	c := &f.Faults
	f.some(800, 3000, &c.PowerCut, &c.Cut, &c.Reset, &c.SlowDisk, &c.HangDisk, &c.Bridge, &c.SlowLink, &c.Rolling)
	c.CutFor, c.SlowFor, c.BridgeFor = f.between(100, 2000), f.between(100, 2000), f.between(100, 2000)
	c.HangFor, c.LinkFor = f.between(500, 5000), f.between(100, 2000)
}
