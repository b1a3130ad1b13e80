package core

import "github.com/tapedeck/tapedeck/core/model"

// visitTimers is the only list of the shard's timed work. Each line gives the work together with its wake-up.
// Shard.tick does the work in this order, and Shard.wake asks for a Tick at the earliest time.
//
// Both run in every step. The list is code so that the compiler can inline it: with a table of functions, wake takes
// over twice as long.
func (s *Shard) visitTimers(v *timerVisitor) {
	v.part(func() model.Mono { return min(s.beatAt, s.heartbeats.checkAt) }, func() { s.tickHeartbeats() })
	v.part(func() model.Mono { return s.runQueue.nextAlarm() }, func() { s.runQueue.tickAlarms() })
	v.deadline(s.handshake.helloAt, func() { s.handshake.hello() })
	v.deadline(s.handshake.announceAt, func() { s.handshake.announce() })
	v.deadline(s.peers.tellAt, func() { s.peers.tellAll() })
	v.withoutWakeUp(func() { s.advanceReadWindows() })
	v.withoutWakeUp(func() { s.clockTick() })
	v.part(func() model.Mono { return s.journal.markAt }, func() { s.journal.tick() })
	v.part(func() model.Mono { return s.checkpointer.next() }, func() {}) // Step runs it after the groups have settled
	v.part(func() model.Mono { return s.journal.disk.At }, func() { s.journal.lookAtDisk(s.heard) })
	v.deadline(s.fencing.livesAt, func() { s.fencing.saveLives() })
	v.part(func() model.Mono { return s.reader.next() }, func() { s.reader.tick() })
	v.part(func() model.Mono { return s.tiering.next() }, func() { s.tiering.tick() })
	v.withoutWakeUp(func() { s.fitness.tick(s) })
	v.part(func() model.Mono { return s.placement.tickAt }, func() { s.placement.tick() })
	v.part(func() model.Mono { return s.kafkaLeaders.Next() }, func() { s.kafkaLeaders.Tick() })
	v.part(func() model.Mono { return s.catchUp.Next() }, func() { s.catchUp.Tick() })
	v.part(func() model.Mono { return s.recovery.Next() }, func() { s.recovery.Tick() })
	v.part(func() model.Mono { return s.watchServer.Next() }, func() { s.watchServer.Tick() })
	v.part(func() model.Mono { return s.gate.Next() }, func() { s.gate.Tick() })
}

// timerVisitor either does the work that is due, or finds the earliest time at which there is some.
type timerVisitor struct {
	doesWork bool
	now      model.Mono // used if doesWork
	earliest model.Mono // the result otherwise; it starts at Never
}

func (v *timerVisitor) wakeBy(at model.Mono) {
	if at < v.earliest { // min would always store, and each line of the list would wait for the previous one
		v.earliest = at
	}
}

// deadline is for work that runs once its time has come.
func (v *timerVisitor) deadline(at model.Mono, work func()) {
	if !v.doesWork {
		v.wakeBy(at)
	} else if v.now >= at {
		work()
	}
}

// part is for a part whose tick runs in every step, and checks the time itself.
func (v *timerVisitor) part(next func() model.Mono, tick func()) {
	if v.doesWork {
		tick()
	} else {
		v.wakeBy(next())
	}
}

// withoutWakeUp is part for work that can wait for the next step. In a cluster, that comes within a heartbeat interval.
func (v *timerVisitor) withoutWakeUp(tick func()) {
	if v.doesWork {
		tick()
	}
}
