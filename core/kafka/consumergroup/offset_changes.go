package consumergroup

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file replicates since when each offset has stood still. A stuck consumer keeps committing the same offset, and
// the group's other partitions go on, so a new leader could not tell otherwise.

// returnAfter is how long a group must have been empty for a new member to start with no time charged to it.
const returnAfter = time.Minute

// offsetChange is an offset, and the age clock when it got that value.
type offsetChange struct {
	offset int64
	at     model.Wall
}

// resetChanges lets all offsets stand still from a time.
func (g *consumerGroup) resetChanges(at model.Wall) {
	g.changes = make(map[partitionID]offsetChange, len(g.offsets))
	g.recordChanges(g.offsets, at)
}

func (g *consumerGroup) recordChanges(offsets []call.GroupOffset, now model.Wall) {
	for i := range offsets {
		id := idOf(&offsets[i])
		stored := g.storedOffset(id).Offset
		if last, isKnown := g.changes[id]; !isKnown || last.offset != stored {
			g.changes[id] = offsetChange{stored, now}
		}
	}
}

// followChanges follows a request or timer that has changed the group. It must precede recordUses.
func (g *consumerGroup) followChanges(req call.Request, hadMembers bool, now model.Wall) {
	if g.changes == nil {
		return
	}
	g.recordChanges(offsetsStoredBy(req), now)
	if !hadMembers && len(g.members) > 0 && time.Duration(now-g.uses.lastMember) >= returnAfter {
		g.resetChanges(now)
	}
}

// codeChanges codes the changes, of version8.
func (g *consumerGroup) codeChanges(c *wire.Codec) {
	isRecording := g.changes != nil
	c.Bool(&isRecording)
	if !isRecording {
		return
	}
	if c.Decoding {
		g.startAging()
		g.resetChanges(g.active)
	}
	for i := range g.offsets {
		id := idOf(&g.offsets[i])
		before := g.active - g.changes[id].at
		wire.Int(c, &before)
		if c.Decoding {
			g.changes[id] = offsetChange{g.offsets[i].Offset, g.active - before}
		}
	}
}
