package tail

import (
	"github.com/tapedeck/tapedeck/core/model"
)

type state uint8

const (
	unlocated state = iota // its position is a time
	idle                   // a poll finds out whether it has messages
	queued                 // it has messages, and waits for its turn
	reading
	paused   // it has failed, and becomes idle at the next retry
	finished // it is at its end, where the reader stops
)

type partition struct {
	Position
	state state
	// logStart and logEnd are the highest bounds that a response had.
	logStart, logEnd model.Offset
	end              model.Offset // see End; valid unless needsEnd
	needsEnd         bool

	err        *model.Error // of the last attempt; nil once the partition works
	readFailed bool         // a poll cannot tell whether it works: its messages may be in an unavailable object store
	postponed  bool         // see Postpone
}

func (p *partition) learnBounds(start, end model.Offset) {
	p.logStart = max(p.logStart, start)
	p.logEnd = max(p.logEnd, end)
}

func (r *Reader) setIdle(p *partition) {
	p.state = idle
	r.polling.idle++
	r.polling.isIncomplete = true
}

func (r *Reader) enqueue(p *partition) {
	p.state = queued
	r.reading.queue = append(r.reading.queue, p.Partition)
}

// advance moves a partition's position, and schedules its next read or poll.
func (r *Reader) advance(p *partition, to model.Offset) {
	p.Position = Position{Partition: p.Partition, Offset: to}
	r.update.Positions = append(r.update.Positions, p.Position)
	r.hasNews = true
	r.markWorking(p)
	if to < p.logEnd {
		r.enqueue(p)
	} else {
		r.setIdle(p)
	}
}
