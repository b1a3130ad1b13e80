package session

import (
	"slices"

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

func (c *Consumer) pullsOpen() bool { return c.pull.id != 0 || len(c.overlap.ahead) > 0 }

// openPulls returns the IDs of the pulls without a response.
func (c *Consumer) openPulls() (ids []uint64) {
	if c.pull.id != 0 {
		ids = append(ids, c.pull.id)
	}
	for _, a := range c.overlap.ahead {
		if !a.done {
			ids = append(ids, a.id)
		}
	}
	return ids
}

// credit returns the number of messages that another pull may ask for.
func (c *Consumer) credit() int {
	free := min(c.cfg.MaxBuffered-c.held, c.prefetchRoom())
	if c.pull.id != 0 {
		free -= c.overlap.credit
	}
	for i := range c.overlap.ahead {
		free -= c.overlap.ahead[i].credit
	}
	if c.overlap.size > 0 {
		free = min(free, c.overlap.size)
	}
	return min(free, int(c.cfg.MaxMessages))
}

func (c *Consumer) newPull(sequence uint64, messages int) *call.Pull {
	return &call.Pull{Subscription: c.cfg.Subscription, Member: c.member, Static: c.cfg.Static, PullSequence: sequence,
		MaxMessages: uint32(messages), MaxBytes: uint32(c.pullSize.limit), Wait: c.cfg.Wait, Started: c.cfg.Started,
		FlowControl: c.flowControl()}
}

// noteBacklog sizes the next pulls by an accepted response, so that they do not reserve much more
// than max_bytes lets them bring. On a slow link, pulls that overlap would all time out.
func (c *Consumer) noteBacklog(now model.Mono, r *decodedPull) {
	if r.More && !c.pullSize.isLinkBusy && now.Sub(c.pulledAt) < c.cfg.TryTimeout/(maxAhead+1) {
		c.overlap.size = max(len(r.all)+len(r.all)/4, c.cfg.MaxBuffered/(maxAhead+1), 1)
	}
}

// aheadReady is when to send a pull behind the current one: once a good part of one fits.
func (c *Consumer) aheadReady() model.Mono {
	o := &c.overlap
	if o.size == 0 || c.pull.id == 0 || len(o.ahead) == maxAhead || c.restart || c.leaving || len(c.nacks) > 0 ||
		c.credit() < min(max(c.cfg.MaxBuffered/(maxAhead+1), 1), int(c.cfg.MaxMessages)) {
		return model.Never
	}
	if !c.hasRoomForPull() {
		return model.Never
	}
	return 0
}

func (c *Consumer) sendAhead(now model.Mono) Send {
	o := &c.overlap
	c.pulls++
	a := aheadPull{id: c.nextID(), number: c.pulls, sequence: c.sequence + uint64(len(o.ahead)) + 1,
		credit: c.credit(), sent: now}
	o.ahead, o.lastSent = append(o.ahead, a), now
	pull := c.newPull(a.sequence, a.credit)
	pull.Ahead = true
	return c.send(a.id, c.pullTimeout.limit, pull)
}

// advanceOverlap makes the next pull the current one, or discards the pulls that no longer follow.
func (c *Consumer) advanceOverlap(now model.Mono) {
	o := &c.overlap
	for c.pull.id == 0 && len(o.ahead) > 0 {
		a := o.ahead[0]
		follows := a.sequence == c.sequence && !c.restart && !c.leaving && c.fatal == nil
		if !follows && !a.done {
			return
		}
		o.ahead = slices.Delete(o.ahead, 0, 1)
		if !follows {
			c.discard(&a)
			continue
		}
		c.pull.id, c.pulling, o.credit = a.id, a.number, a.credit
		c.firstPulledAt = a.sent
		if c.pulledAt, c.pullTimeout.began = a.sent, a.sent; a.done {
			c.pulled(now, a.result, a.err)
		}
	}
	if !c.pullsOpen() {
		c.cancelAt = model.Never
	}
}

// discard drops the outcome of a pull. If it was served, the coordinator is ahead of the consumer.
func (c *Consumer) discard(a *aheadPull) {
	if r, ok := c.Decode(a.result).(*decodedPull); a.err == nil && ok && r.Declined {
		return
	}
	c.restart = true
}
