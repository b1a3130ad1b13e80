package consumergroup

import (
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/model"
)

func (r *rig) announce(start model.Offset, wantLost uint64) {
	r.t.Helper()
	r.m.RecordLogStart(r.Host, &call.AnnounceLogStart{Topic: 1, Start: start})
	r.Settle()
	if got := r.m.Lost("g"); got != wantLost {
		r.t.Errorf("at the log start %d the group has lost %d messages, want %d", start, got, wantLost)
	}
}

func TestEachLostMessageCountsOnce(t *testing.T) {
	r := newRig(t, Config{})
	r.commitAlone(10, false)
	r.announce(10, 0)
	r.announce(30, 20)
	r.failOver()
	r.announce(30, 20)
	r.announce(35, 25)
	r.commitAlone(0, false) // a reset to offsets that are deleted already loses nothing
	r.announce(40, 30)
	r.commitAlone(0, true)
	r.failOver()
	r.announce(50, 30)
	const first = `consumer group "g" has lost messages: retention deleted at most 20 `
	if len(r.Notes) != 3 || !strings.HasPrefix(r.Notes[0], first) {
		t.Errorf("the log has %q", r.Notes)
	}
}

// hostWithReplica has a replica of every partition.
type hostWithReplica struct {
	*grouptest.Host
	start model.Offset
}

func (h hostWithReplica) LocalLogStart(model.GroupID) model.Offset { return h.start }

func TestACommitThatOvertakesTheAnnouncementHidesNoLoss(t *testing.T) {
	r := newRig(t, Config{})
	r.commitAlone(10, false)
	jump := &call.CommitOffsets{Offsets: []call.GroupOffset{{Topic: "t", TopicID: 1, Offset: 100}}}
	jump.Group, jump.Generation = "g", -1
	r.m.Handle(hostWithReplica{r.Host, 30}, 1000, jump)
	r.Settle()
	r.is("Empty 0 0 0@100")
	r.announce(30, 20)
}
