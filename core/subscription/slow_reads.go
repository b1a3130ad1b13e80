package subscription

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// A pull whose reads outlast its member's session returns no messages and no error, and the next one may
// fare no better. The leader remembers that for the subscription's status.

// slowRead is a partition's latest read that came too late, unless a delivery has followed.
type slowRead struct {
	took   time.Duration
	at     model.Mono
	cursor model.Offset
}

// observeReads takes every delivery.
func (ls *leadSubscription) observeReads(h group.Host, st *state.Subscription, req *call.Deliver) {
	sessionEnded := st.Member(req.Member) == nil || ls.leavingNow(req.Member)
	for _, r := range req.Ranges {
		switch {
		case !sessionEnded:
			delete(ls.slowReads, r.Partition)
		case req.ReadTime > 0:
			if ls.slowReads == nil {
				ls.slowReads = map[model.Partition]slowRead{}
			}
			ls.slowReads[r.Partition] = slowRead{took: req.ReadTime, at: h.Now(), cursor: st.Partition(r.Partition).Cursor()}
		}
	}
}

// describeSlowRead returns "" unless slow reads hold up a partition.
func (ls *leadSubscription) describeSlowRead(h group.Host, st *state.Subscription, p model.Partition) string {
	read, ok := ls.slowReads[p]
	if !ok || read.cursor != st.Partition(p).Cursor() || h.Now().Sub(read.at) > read.took+slowReadShownFor {
		return ""
	}
	return fmt.Sprintf("a pull delivered nothing, because reading took %v and the member's session ended first; "+
		"raise the session timeout, or check the disks, links and object store", read.took.Round(time.Millisecond))
}
