package world

import (
	"time"

	"github.com/tapedeck/tapedeck/core"
)

// Events normally take no virtual time. Under a CPU limit each has a cost, and later ones wait in a queue. A blocked
// event loop takes none from that queue. Unlike a pause, neither stops the thread that repeats heartbeats.

const (
	// cpuPeriod is that of a container's limit: a process that has used its share waits for the next period.
	cpuPeriod = 100 * time.Millisecond
	// The costs are those of a small message on real nodes, with what the other threads do for it.
	eventCost       = 110 * time.Microsecond
	raftMessageCost = 15 * time.Microsecond // to send one, and as much to receive it
)

// processor is the state of one boot's event loop.
type processor struct {
	quota   time.Duration // of CPU time in a period; 0: unlimited
	blocked bool

	queue    []queuedEvent
	serving  bool          // serve is scheduled or running
	cost     time.Duration // of the running event
	waited   time.Duration // by the running event
	used     time.Duration // of the quota, in the period that ends at periodTo
	periodTo time.Duration

	heartbeats   core.RepeatHeartbeats
	heartbeatsAt time.Duration // when the shard sent them
	repeating    bool          // repeatHeartbeats is scheduled
}

type queuedEvent struct {
	arrived time.Duration
	run     func()
}

// queues reports whether events must go through the queue.
func (p *processor) queues() bool { return p.quota > 0 || p.blocked || p.serving || len(p.queue) > 0 }

// LimitCPU gives the running process a percentage of a core, or all that it needs with 0.
func (n *Node) LimitCPU(percent int) {
	if quota := cpuPeriod * time.Duration(percent) / 100; n.Up && quota != n.cpu.quota {
		n.World.Fault(n.ID, KindNotice, "CPU limit: %d%%", percent)
		n.cpu.quota = quota
		n.armRepeater()
	}
}

// BlockLoop keeps the event loop in one long step, or ends that.
func (n *Node) BlockLoop(blocked bool) {
	if n.Up && blocked != n.cpu.blocked {
		n.World.Fault(n.ID, KindNotice, "event loop blocked: %t", blocked)
		n.cpu.blocked = blocked
		n.armRepeater()
		n.scheduleServe(n.World.Loop.Now)
	}
}

func (n *Node) enqueue(run func()) {
	n.cpu.queue = append(n.cpu.queue, queuedEvent{n.World.Loop.Now, run})
	n.scheduleServe(n.World.Loop.Now)
}

// inThisBoot is live for what must not wait in the queue.
func (n *Node) inThisBoot(run func()) func() {
	boot := n.Boot
	return func() {
		if n.Boot == boot && n.Up && !n.Harm.stopping {
			run()
		}
	}
}

func (n *Node) scheduleServe(at time.Duration) {
	if p := &n.cpu; !p.serving {
		p.serving = true
		n.World.Loop.At(at, n.inThisBoot(n.serve))
	}
}

// serve runs the oldest event, and itself again when the CPU time for that has passed.
func (n *Node) serve() {
	p, now, boot := &n.cpu, n.World.Loop.Now, n.Boot
	if p.blocked || n.Paused || len(p.queue) == 0 {
		p.serving = false
		return
	}
	event := p.queue[0]
	p.queue[0] = queuedEvent{}
	p.queue = p.queue[1:]
	p.cost, p.waited = eventCost, now-event.arrived
	event.run()
	if n.Boot == boot {
		p.serving, p.waited = false, 0
		n.scheduleServe(p.charge(now, time.Duration(n.Index)*cpuPeriod/3))
	}
}

// charge uses the running event's cost, and returns when the next one can run. The nodes' periods differ in phase.
func (p *processor) charge(now, phase time.Duration) time.Duration {
	if p.quota == 0 {
		return now
	}
	if now >= p.periodTo {
		p.used, p.periodTo = 0, now-(now+phase)%cpuPeriod+cpuPeriod
	}
	p.used += p.cost
	if p.used < p.quota {
		return now + p.cost
	}
	for ; p.used >= p.quota; p.used -= p.quota {
		p.periodTo += cpuPeriod
	}
	return p.periodTo - cpuPeriod + p.used
}

// RepeatHeartbeats implements node.HeartbeatSender.
func (n *Node) RepeatHeartbeats(e core.RepeatHeartbeats) {
	n.cpu.heartbeats, n.cpu.heartbeatsAt = e, n.World.Loop.Now
	n.armRepeater()
}

// armRepeater schedules nothing for a loop that is never late.
func (n *Node) armRepeater() {
	if p := &n.cpu; p.queues() && !p.repeating && p.heartbeats.Build != nil {
		p.repeating = true
		n.World.Loop.At(p.heartbeatsAt+p.heartbeats.Interval*3/2, n.inThisBoot(n.repeatHeartbeats))
	}
}

func (n *Node) repeatHeartbeats() {
	p, now := &n.cpu, n.World.Loop.Now
	e, elapsed := p.heartbeats, now-p.heartbeatsAt
	if elapsed >= e.Limit || elapsed < e.Interval*3/2 {
		p.repeating = false
		if elapsed < e.Limit {
			n.armRepeater()
		}
		return
	}
	if !n.Paused {
		n.World.Probe("heartbeats repeated for a late event loop")
		for _, packet := range e.Build(elapsed) {
			n.SendHeartbeat(packet.To, packet.Data)
		}
	}
	// A process without quota runs again in the next period.
	next := e.Interval
	if p.quota > 0 {
		next = max(next, cpuPeriod)
	}
	n.World.Loop.After(next, n.inThisBoot(n.repeatHeartbeats))
}
