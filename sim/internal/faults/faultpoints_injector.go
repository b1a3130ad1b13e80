package faults

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/world"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// PointInjector counts a world's operations and injects faults at some of them.
type PointInjector struct {
	w *world.World
	// carryOut injects a fault on named nodes, and undoes it later or when all faults end.
	carryOut func(config.Strike)
	// record takes each fault that a replay must be given.
	record  func(config.Strike)
	kinds   map[world.OperationKind]*kind
	planned map[string][]config.Strike // by kind
	picker  *picker
	delays  []*world.Delay
}

// kind is what is known about one kind of operation.
type kind struct {
	name  string
	count uint64
	history
	outages []outage
}

// outage fails all operations of a kind that a node performs, or that are sent to it.
type outage struct {
	node   *world.Node
	onPeer bool
	until  time.Duration
}

func (o outage) covers(op world.Operation) bool {
	return op.Node.World.Loop.Now < o.until && (o.onPeer && op.Peer == o.node || !o.onPeer && op.Node == o.node)
}

// startInjector counts operations from now on, and draws faults with the given mean interval unless that is 0.
func startInjector(w *world.World, every time.Duration, carryOut, record func(config.Strike)) *PointInjector {
	in := &PointInjector{w: w, carryOut: carryOut, record: record, kinds: map[world.OperationKind]*kind{},
		planned: map[string][]config.Strike{}, picker: newPicker(w, every)}
	w.Tap = in.observe
	return in
}

// Plan injects a fault at the Nth operation of its kind from now on.
func (in *PointInjector) Plan(f config.Strike) {
	f.Nth += in.Counts()[f.On]
	in.planned[f.On] = append(in.planned[f.On], f)
}

// Cancel ends all delays and lasting errors, and drops the planned faults.
func (in *PointInjector) Cancel() {
	clear(in.planned)
	for _, k := range in.kinds { // order: each is cleared
		k.outages = nil
	}
	for _, d := range in.delays {
		d.End()
	}
	in.delays = nil
}

// Stop cancels, and ends the counting and drawing.
func (in *PointInjector) Stop() {
	in.w.Tap = nil
	in.Cancel()
}

// Counts returns the number of operations so far, by kind.
func (in *PointInjector) Counts() map[string]uint64 {
	counts := map[string]uint64{}
	for _, k := range in.kinds { // order: it fills a map
		counts[k.name] = k.count
	}
	return counts
}

func (in *PointInjector) observe(op world.Operation) (fate simdisk.Fate) {
	k := in.kinds[op.OperationKind]
	if k == nil {
		k = &kind{name: op.String()}
		in.kinds[op.OperationKind] = k
		in.picker.discover(k)
	}
	k.count++
	if slices.ContainsFunc(k.outages, func(o outage) bool { return o.covers(op) }) {
		return simdisk.Fails
	}
	for _, f := range in.planned[k.name] {
		if f.Nth == k.count {
			in.record(f)
			fate = max(fate, in.inject(op, k, f))
		}
	}
	if f, ok := in.picker.pick(op, k); ok {
		in.record(f)
		fate = max(fate, in.inject(op, k, f))
	}
	if f, ok := in.picker.interrupt(op, k); ok {
		fate = max(fate, in.inject(op, k, f))
	}
	return fate
}

// inject runs inside a node's step, so whatever stops a node waits for the end of that step.
func (in *PointInjector) inject(op world.Operation, k *kind, f config.Strike) simdisk.Fate {
	w, n, peer := in.w, op.Node, op.Peer
	w.Probe(world.PointProbe(op.Class))
	w.Fault(n.ID, world.KindNotice, "fault point %s #%d: %s", f.On, f.Nth, f.Kind)
	if peer == nil {
		peer = w.Nodes[(n.Index+1+int(f.Draw%uint64(max(1, len(w.Nodes)-1))))%len(w.Nodes)]
	}
	if f.Node, f.Peer = n.ID, peer.ID; f.OnPeer {
		f.Node, f.Peer = f.Peer, f.Node
	}
	onDisk := op.Class == world.ClassDisk || op.Class == world.ClassRecovery
	switch {
	case f.Kind == config.StrikeError:
		if f.For > 0 {
			k.outages = append(k.outages, outage{w.Node(f.Node), f.OnPeer, w.Loop.Now + f.For})
		}
		w.Objects.FailWith(f.Draw)
		return simdisk.Fails
	case f.Kind == config.StrikeDelay:
		delay := n.DelayWork
		if op.Class == world.ClassSend || op.Class == world.ClassReply {
			delay = n.DelaySend
		}
		d := delay()
		in.delays = append(in.delays, d)
		w.Loop.After(f.For, d.End)
	case f.Kind == config.StrikeCrash && onDisk && !f.OnPeer:
		n.DieInDiskWork(f.UnsyncedAt(0), f.For)
		return simdisk.Dies
	case f.Kind == config.StrikeHold || f.Kind == config.StrikeOneWay:
		in.carryOut(f) // this includes the packet that is being sent
	default:
		w.Loop.After(0, func() { in.carryOut(f) })
	}
	return simdisk.Proceed
}
