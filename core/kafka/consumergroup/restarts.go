package consumergroup

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file finds consumers that crash in a loop before the group's first commit. Some healthy groups never commit,
// but their members stay. Neither does a deploy count, because it replaces members that have run for long.

// restartWindow is the longest life of a member that counts as a crash, and the longest time between two crashes.
const restartWindow = call.LongWindow

// restarts is the leader's memory of the members of a group without offsets.
type restarts struct {
	startedAt map[string]model.Mono // when each member could first read

	firstExit, lastExit model.Mono // of the current series of short-lived members
	count               uint32     // times that a new member has followed an exit
	awaitsSuccessor     bool
}

// observeRestarts follows every change of the group, because a static member is replaced within a round.
func (g *consumerGroup) observeRestarts(now model.Mono) {
	r := &g.progress.restarts
	if len(g.offsets) > 0 || g.Type == call.GroupShare {
		*r = restarts{}
		return
	}
	previous := r.startedAt
	r.startedAt = make(map[string]model.Mono, len(g.members))
	hasNewMember := false
	for _, m := range g.members {
		if at, hasStarted := previous[m.id]; hasStarted {
			r.startedAt[m.id] = at
			delete(previous, m.id)
		} else if g.hasAssignments() {
			r.startedAt[m.id] = now
			hasNewMember = true
		}
	}
	for _, at := range previous { // order: each exit has the same effect
		if now.Sub(at) < restartWindow {
			r.noteExit(now)
		}
	}
	if hasNewMember && r.awaitsSuccessor {
		r.count++
		r.awaitsSuccessor = false
	}
}

func (r *restarts) noteExit(now model.Mono) {
	if !r.isRecent(now) {
		r.firstExit = now
		r.count = 0
	}
	r.lastExit = now
	r.awaitsSuccessor = true
}

func (r *restarts) isRecent(now model.Mono) bool {
	hasExit := r.count > 0 || r.awaitsSuccessor
	return hasExit && now.Sub(r.lastExit) < restartWindow
}

func (r *restarts) isLoop(now model.Mono) bool { return r.count >= call.Repeated && r.isRecent(now) }

func (r *restarts) describe(now model.Mono) call.GroupRestarts {
	if !r.isLoop(now) {
		return call.GroupRestarts{}
	}
	return call.GroupRestarts{Count: r.count, For: now.Sub(r.firstExit)}
}
