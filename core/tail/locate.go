package tail

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// startTimeout is how long an unavailable partition can delay the first update.
	startTimeout = time.Second
	// locateTimeout applies after that, and allows for a read from the object store.
	locateTimeout = 10 * time.Second
)

// locateState finds the offsets of the positions that are times.
type locateState struct {
	call *Call // in progress, or nil
	at   model.Mono
	left int // unlocated partitions
}

func (r *Reader) locate(now model.Mono, e *Effects) {
	l := &r.locating
	if l.left == 0 || l.call != nil || !e.isDue(now, l.at) {
		return
	}
	request := &call.LocatePartitions{Positions: make([]call.Position, 0, l.left)}
	for i := range r.partitions {
		if p := &r.partitions[i]; p.state == unlocated {
			request.Positions = append(request.Positions, r.callPosition(p, r.startOf(p)))
		}
	}
	timeout := locateTimeout
	if !r.started {
		timeout = startTimeout
	}
	l.call = e.start(request, timeout)
}

func (r *Reader) startOf(p *partition) model.Start {
	switch {
	case !r.started:
		return r.cfg.Start
	case p.Time == 0:
		return model.Start{Kind: model.StartEarliest}
	}
	return model.Start{Kind: model.StartTime, Time: p.Time}
}

func (r *Reader) callPosition(p *partition, where model.Start) call.Position {
	return call.Position{Topic: r.cfg.Topic, TopicID: r.cfg.TopicID, Partition: p.Partition,
		Locate: call.Locate{Where: where, Offset: p.Offset}}
}

func (r *Reader) locateDone(now model.Mono, result call.ClientResult, err *model.Error) {
	l := &r.locating
	asked := l.call.Request.(*call.LocatePartitions).Positions
	l.call = nil
	l.at = now.Add(maxRetry / 2)
	switch {
	case err == nil:
		for _, found := range r.inTurn(result) {
			r.located(&r.partitions[asked[found.Index].Partition], found)
		}
	case r.isFinal(err):
		r.stop(err)
	default:
		for i := range asked {
			r.markFailed(&r.partitions[asked[i].Partition], err)
		}
	}
	if !r.started {
		r.start()
	}
}

func (r *Reader) located(p *partition, found *call.LocatedPosition) {
	if found.Err != nil {
		r.markFailed(p, found.Err)
		return
	}
	r.locating.left--
	r.learnEnd(p, found.HighWatermark)
	p.learnBounds(found.LogStart, found.HighWatermark)
	r.advance(p, found.Offset)
}

// inTurn returns the entries of a result in the order in which their partitions are to be read.
func (r *Reader) inTurn(result call.ClientResult) []*call.LocatedPosition {
	found := result.(*call.LocatePartitionsResult).Positions
	ordered := make([]*call.LocatedPosition, len(found))
	for i := range ordered {
		ordered[i] = &found[(uint64(r.cfg.FirstTurn)+uint64(i))%uint64(len(found))]
	}
	return ordered
}
