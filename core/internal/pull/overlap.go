package pull

import (
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// A member with a backlog sends several pulls at once, with consecutive sequences. The gateway serves
// them one after the other, so the coordinator sees the same calls as from a stream. Each pull
// confirms the one before it. If that response is lost after all, the member restarts at its cursors.

const (
	// maxQueued bounds the pulls of one member that wait for their turn.
	maxQueued = 8
	// arrivalWait is how long they wait for an earlier pull that has not arrived. It may have gone to
	// another node.
	arrivalWait = 20 * time.Millisecond
	// A pipeline is forgotten after pipelineLifetime without a response.
	pipelineLifetime = 10 * time.Second
	maxPipelines     = 10_000
)

type pipelineKey struct {
	subscription model.SubscriptionID
	member       model.MemberID
	started      model.Wall
}

// pipeline exists for a member whose latest response from this node had More.
type pipeline struct {
	next     uint64 // the sequence after that response
	answered model.Mono
	serving  *pull // nil: the next pull has not arrived
	queued   []*pull
}

type pipelines struct {
	byMember map[pipelineKey]*pipeline
	swept    model.Mono
}

// get returns a member's pipeline, or a new one. It returns nil if there are too many.
func (ps *pipelines) get(key pipelineKey, now model.Mono) *pipeline {
	if now.Sub(ps.swept) >= pipelineLifetime {
		ps.swept = now
		maps.DeleteFunc(ps.byMember, func(_ pipelineKey, l *pipeline) bool {
			return now.Sub(l.answered) >= pipelineLifetime
		})
	}
	if ps.byMember == nil {
		ps.byMember = map[pipelineKey]*pipeline{}
	}
	if ps.byMember[key] == nil && len(ps.byMember) < maxPipelines {
		ps.byMember[key] = &pipeline{}
	}
	return ps.byMember[key]
}

func (p *pull) key() pipelineKey { return pipelineKey{p.sub.ID, p.req.Member, p.req.Started} }

func (p *pull) declined() *call.PullResult {
	return &call.PullResult{Member: p.req.Member, Declined: true}
}

// allowsOverlap reports whether the next pull may confirm a response before it has arrived. A
// restart at the cursors must bring back all that it holds, which is not true of shared leases or
// of skipped ranges.
func (r *round) allowsOverlap(out *call.PullResult) bool {
	return len(out.Ranges) > 0 && r.backlog() && !r.shared() && r.req.PullSequence != 0 && !r.req.Unpacked &&
		len(out.Skipped) == 0
}

// start begins the pull's first round.
func (p *pull) start() {
	if l := p.pipelines.byMember[p.key()]; l != nil {
		l.serving = p
	}
	p.startRound()
}

// enqueue starts a pull with Ahead when the previous one has been answered.
func (p *pull) enqueue() {
	l, sequence := p.pipelines.byMember[p.key()], p.req.PullSequence
	switch {
	case l == nil || sequence < l.next || sequence-l.next > maxQueued || len(l.queued) == maxQueued:
		p.h.Reply(p.declined(), nil)
	case sequence == l.next:
		p.Probe.Hit(probe.PullOverlapped)
		p.start()
	default:
		if l.queued = append(l.queued, p); !p.timed {
			p.timed = true
			p.watchQueue(l, arrivalWait)
		}
	}
}

// watchQueue declines a queued pull unless an earlier one is being served.
func (p *pull) watchQueue(l *pipeline, after time.Duration) {
	p.h.After(after, func() {
		switch i := slices.Index(l.queued, p); {
		case i < 0:
		case l.serving != nil && !l.serving.h.Ended() && after < maxRoundWait/2 && p.h.LimitWait(2*after) == 2*after:
			p.watchQueue(l, 2*after)
		default:
			l.queued = slices.Delete(l.queued, i, i+1)
			p.h.Reply(p.declined(), nil)
		}
	})
}

// reply ends the pull, and starts or declines the member's queued pulls.
func (p *pull) reply(result *call.PullResult, err *model.Error) {
	l := p.pipelines.byMember[p.key()]
	if err == nil && result.More {
		l = p.pipelines.get(p.key(), p.h.Now())
	} else {
		delete(p.pipelines.byMember, p.key())
	}
	if err != nil {
		p.h.Reply(nil, err)
	} else {
		result.More = result.More && l != nil
		p.h.Reply(result, nil)
	}
	if l == nil {
		return
	}
	queued := l.queued
	*l = pipeline{next: p.req.PullSequence + 1, answered: p.h.Now()}
	for _, next := range queued {
		if !next.h.Ended() {
			next.enqueue()
		}
	}
}
