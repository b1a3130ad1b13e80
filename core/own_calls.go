package core

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// ownCalls holds the requests that the shard makes of its own gateway, and the responses that wait for the end of the
// current work.
type ownCalls struct {
	*env
	s         *Shard
	inner     uint64              // requests made so far
	groupAsks map[uint64]groupAsk // those made for groups here, by request
	askDone   []groupAsk          // answered ones, on their way back
	answers   []answer
}

// innerRequest marks requests that the shard makes of its own gateway; nobody
// outside waits for their replies.
const innerRequest = 1 << 63

func (oc *ownCalls) askMeta(req call.Request) {
	oc.inner++
	oc.s.gate.Request(oc.inner|innerRequest, &call.Admin{Request: req}, oc.now.Mono.Add(oc.cfg.Timing.LeaderWait))
}

// groupAsk is what a group here asks of another group.
type groupAsk struct {
	member *member
	id     uint64
	resp   call.ClientResult
	err    *model.Error
	then   func(call.Response, *model.Error) // if set, it takes the place of member and id
}

// startAsk asks for a group here; the answer comes after the machine's turn.
func (oc *ownCalls) startAsk(a groupAsk, g model.GroupID, req call.Request) {
	oc.inner++
	inner := oc.inner | innerRequest
	oc.groupAsks[inner] = a
	oc.s.gate.RequestGroup(inner, g, req, oc.now.Mono.Add(oc.cfg.Timing.LeaderWait))
}

func (a *groupAsk) done(s *Shard) {
	resp, _ := a.resp.(call.Response)
	if a.then != nil {
		a.then(resp, a.err)
		return
	}
	// Only coordinators use the response.
	if c, ok := a.member.machine.(coordinator); ok && !a.member.gone {
		c.AskDone(a.member, a.id, resp, a.err)
		s.runQueue.touch(a.member)
	}
}

// answer is a group's answer on its way to this node's own gateway.
type answer struct {
	ask  uint64
	from model.NodeID
	resp call.Response
	err  *model.Error
}

// answered routes an answer to whoever asked here: the gateway, or a copy under way.
func (oc *ownCalls) answered(ask uint64, from model.NodeID, resp call.Response, err *model.Error) {
	s := oc.s
	if ask&fetchAsk == fetchAsk {
		s.reader.fetched(ask, resp, err)
		return
	}
	if ask&recoveryAsk == recoveryAsk {
		s.recovery.Answer(ask&^recoveryAsk, resp, err)
		return
	}
	if ask&copyAsk != 0 {
		s.copier.copied(ask, resp, err)
		return
	}
	oc.answers = append(oc.answers, answer{ask, from, resp, err})
}
