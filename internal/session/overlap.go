package session

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// While the broker reports a backlog, a consumer sends further pulls before the current one is
// answered. Each reserves buffer space for its messages. Responses are taken in sequence order,
// and only behind a response that was accepted. The others are discarded, and the consumer
// restarts at its cursors.

// maxAhead bounds the pulls behind the current one.
const maxAhead = 3

type overlap struct {
	size     int // messages to ask for while there is a backlog; 0: do not overlap
	credit   int // messages that the current pull may bring
	ahead    []aheadPull
	lastSent model.Mono
}

// aheadPull is a pull behind the current one.
type aheadPull struct {
	id, number, sequence uint64
	credit               int
	sent                 model.Mono

	done   bool
	result call.ClientResult
	err    *model.Error
}

func (o *overlap) store(id uint64, result call.ClientResult, err *model.Error) {
	if i := slices.IndexFunc(o.ahead, func(a aheadPull) bool { return a.id == id }); i >= 0 {
		o.ahead[i].done, o.ahead[i].result, o.ahead[i].err = true, result, err
	}
}

// credit returns the number of messages that another pull may ask for, if the consumer has room for so many.
func (p *puller) credit(room int) int {
	free := room
	if p.request.id != 0 {
		free -= p.overlap.credit
	}
	for i := range p.overlap.ahead {
		free -= p.overlap.ahead[i].credit
	}
	if p.overlap.size > 0 {
		free = min(free, p.overlap.size)
	}
	return min(free, int(p.cfg.MaxMessages))
}

// noteBacklog sizes the next pulls by an accepted response, so that they do not reserve much more
// than max_bytes lets them bring. On a slow link, pulls that overlap would all time out.
func (p *puller) noteBacklog(now model.Mono, r *decodedPull) {
	if r.More && !p.size.isLinkBusy && now.Sub(p.sentAt) < p.cfg.TryTimeout/(maxAhead+1) {
		p.overlap.size = max(len(r.all)+len(r.all)/4, p.cfg.MaxBuffered/(maxAhead+1), 1)
	}
}

// mayOverlap reports whether another pull may follow the current one, if there is room for it.
func (p *puller) mayOverlap() bool {
	return p.overlap.size > 0 && p.request.id != 0 && len(p.overlap.ahead) < maxAhead && !p.sequence.restart
}

// isWorthOverlap reports whether a good part of a pull fits.
func (p *puller) isWorthOverlap(room int) bool {
	return p.credit(room) >= min(max(p.cfg.MaxBuffered/(maxAhead+1), 1), int(p.cfg.MaxMessages))
}

// beginAhead is begin for a pull behind the current one.
func (p *puller) beginAhead(now model.Mono, id uint64, room int) (*call.Pull, time.Duration) {
	o := &p.overlap
	p.sequence.last++
	a := aheadPull{id: id, number: p.sequence.last, sequence: p.sequence.next + uint64(len(o.ahead)) + 1,
		credit: p.credit(room), sent: now}
	o.ahead = append(o.ahead, a)
	o.lastSent = now
	pull := p.newPull(a.sequence, a.credit)
	pull.Ahead = true
	return pull, p.timeout.limit
}

// promote makes the next pull the current one if there is none, and discards the pulls that no longer follow.
// It returns the promoted pull if that has its outcome already. Without isWanted, no pull follows.
func (p *puller) promote(isWanted bool) (a aheadPull, hasOutcome bool) {
	o := &p.overlap
	for p.request.id == 0 && len(o.ahead) > 0 {
		a = o.ahead[0]
		follows := isWanted && a.sequence == p.sequence.next && !p.sequence.restart
		if !follows && !a.done {
			return aheadPull{}, false
		}
		o.ahead = slices.Delete(o.ahead, 0, 1)
		if !follows {
			// If it was served, the coordinator is ahead of the consumer.
			p.sequence.restart = p.sequence.restart || !a.wasDeclined()
			continue
		}
		p.request.id = a.id
		p.sequence.current = a.number
		o.credit = a.credit
		p.firstSentAt = a.sent
		p.sentAt = a.sent
		p.timeout.began = a.sent
		return a, a.done
	}
	if !p.isOpen() {
		p.cancelAt = model.Never
	}
	return aheadPull{}, false
}

func (a *aheadPull) wasDeclined() bool {
	r, _ := a.result.(*call.PullResult)
	if decoded, ok := a.result.(*decodedPull); ok {
		r = decoded.PullResult
	}
	return a.err == nil && r != nil && r.Declined
}
