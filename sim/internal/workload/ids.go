package workload

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// This file gives the messages of the ordinary publishers IDs, and repeats them. Each repeat has a payload of its own,
// so the checker can tell which message was stored.

const probeRepeatDropped = "repeat of a message ID dropped"

// usedID is an ID with the key that its repeats need.
type usedID struct {
	id  string
	key []byte
}

// idLoad has the IDs that the publishers share.
type idLoad struct {
	rand *random.Stream
	used map[string][]usedID // by topic, oldest first

	drawn int // messages that got an ID
}

// maxIDTurnovers times Limits.MaxIDs is the most messages that get an ID. A partition at that limit takes so many
// per window, and the liveness phase lasts for about nine.
const maxIDTurnovers = 6

func (r *Runner) startIDs() {
	o := &r.World.Opts
	if o.Load.IDs == 0 {
		return
	}
	r.ids = &idLoad{rand: r.World.Stream("message IDs"), used: map[string][]usedID{}}
	if o.Load.IDWindow == 0 {
		return
	}
	c := r.newAdmin("id-window")
	setWindow := func(topic string, window time.Duration) *call.Admin {
		return &call.Admin{Request: &call.UpdateTopic{Name: topic, Settings: model.TopicSettings{IDWindow: window}}}
	}
	if r.World.OlderRelease() >= compat.V8 {
		for _, t := range o.Topics {
			r.must(c, setWindow(t.Name, o.Load.IDWindow), nil)
		}
	}
	c.repeat(r.paced(3*time.Second), func() {
		window := random.Pick(c.rand, o.Load.IDWindow, o.Load.IDWindow, 2*o.Load.IDWindow)
		topic := o.Topics[c.rand.IntN(len(o.Topics))].Name
		c.Ask(setWindow(topic, window), time.Second, func(call.ClientResult, *model.Error) {})
	})
}

// drawID may give a message a new ID, or the ID and the key of an earlier one. Before the upgrade it does so rarely,
// because such a message is refused.
func (r *Runner) drawID(topic string, m *batch.Message) {
	l := r.ids
	if l == nil || l.rand.IntN(100) >= r.World.Opts.Load.IDs || m.IsTombstone() {
		return
	}
	if r.World.Versions.Acknowledged < compat.V8 && l.rand.IntN(10) > 0 {
		return
	}
	if limit := r.World.Opts.Limits.MaxIDs; limit > 0 && l.drawn >= maxIDTurnovers*limit {
		return
	}
	l.drawn++
	used := l.used[topic]
	if len(used) == 0 || l.rand.IntN(2) == 0 {
		id := fmt.Sprint("id-", len(used))
		l.used[topic] = append(used, usedID{id, m.Key})
		m.SetID(id)
		return
	}
	// The newest IDs are often still in flight or in the same batch, and the oldest have expired.
	reach := min(len(used), random.Pick(l.rand, 1, 8, 64, len(used)))
	earlier := used[len(used)-1-l.rand.IntN(reach)]
	m.Key = earlier.key
	m.SetID(earlier.id)
}

// isRefusalOfID reports whether a message may have failed for having an ID before the upgrade.
func (r *Runner) isRefusalOfID(hasID bool, err *model.Error) bool {
	return hasID && r.World.OlderRelease() < compat.V8 && err.Code == model.FailedPrecondition && err.Reason == ""
}

// isLateRetryOfRepeats reports whether a batch with repeated IDs may have been retried after the five minutes for which
// its offsets are kept. No run is that long, unless nodes have started with clocks that were ahead.
func (r *Runner) isLateRetryOfRepeats(topic string, err *model.Error) bool {
	return r.ids != nil && err.Reason == model.ReasonSequenceTooOld && r.World.MayHaveAgedEarly(topic)
}
