package workload

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// leadersReturnAfter exceeds the time after which a group hands over to its preferred leader.
const leadersReturnAfter = 12 * time.Second

// checkFlagMistake leaves a wrong --object-store in place after the faults have ended. The node
// must lead nothing and, as a gateway, serve evicted messages. Then the operator corrects the flag.
func (r *Runner) checkFlagMistake() string {
	w, m := r.World, &r.World.FlagMistake
	defer m.Correct()
	if m.Node == nil {
		return ""
	}
	w.Run(leadersReturnAfter, nil)
	if stuck := r.Eventually(w.Opts.Liveness, m.Mishandled); stuck != "" {
		return stuck
	}
	cat, why := w.Catalog()
	if why != "" {
		return ""
	}
	for _, g := range cat.Groups() {
		if t, ok := cat.TopicByID(g.Topic); ok && m.Replaceable(g) {
			if stuck := r.readThroughMistaken(&call.Fetch{Topic: t.Name, Partition: g.Partition}, g.ID); stuck != "" {
				return stuck
			}
		}
	}
	return ""
}

// readThroughMistaken reads a partition's oldest message. Only errors about the store count.
func (r *Runner) readThroughMistaken(fetch *call.Fetch, id model.GroupID) string {
	w, m := r.World, &r.World.FlagMistake
	return r.Eventually(w.Opts.Liveness, func() string {
		cat, _ := w.Catalog()
		if cat == nil || !m.Node.Up {
			return ""
		}
		if g, ok := cat.Group(id); !ok || !m.Replaceable(g) {
			return ""
		}
		var failure *model.Error
		done := false
		w.Call(m.Node, "operator", fetch, 3*time.Second, func(_ call.ClientResult, err *model.Error) {
			failure, done = err, true
		})
		w.Run(4*time.Second, func() bool { return done })
		switch {
		case failure == nil:
		case failure.Reason == model.ReasonOffsetTooOld:
			fetch.Offset = failure.Start
			return "looking for the start of the log"
		case failure.Reason == model.ReasonObjectStore:
			return fmt.Sprintf("unfit node: %s cannot serve evicted messages of group %d", m.Node.ID, id)
		}
		return ""
	})
}
