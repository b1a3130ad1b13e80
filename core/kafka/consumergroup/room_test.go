package consumergroup

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/audit"
)

func commitAs(principal, group string, metadata int) *call.CommitOffsets {
	req := outsider(group).commit(1)
	req.Principal = principal
	req.Offsets[0].Metadata = strings.Repeat("x", metadata)
	return req
}

// fill creates groups until that is refused, and then enlarges them until that is refused too.
func (r *rig) fill(principal string) (groups int) {
	for ; ; groups++ {
		if _, err := r.Do(commitAs(principal, fmt.Sprint(principal, groups), 0)); err != nil {
			break
		}
	}
	for _, metadata := range []int{10, 100, 300, 1000} {
		for i := range groups {
			_, _ = r.Do(commitAs(principal, fmt.Sprint(principal, i), metadata))
		}
	}
	return groups
}

func (r *rig) checkAudit() {
	r.t.Helper()
	var report audit.Report
	r.m.Audit(&report)
	if report.Inconsistent != "" {
		r.t.Errorf("audit: %v", report.Inconsistent)
	}
}

func TestAPrincipalThatFillsItsShareLeavesRoomForOthers(t *testing.T) {
	r := newRig(t, Config{StateBytes: 32_000})
	groups := r.fill("greedy")
	if used := r.m.state.bytes; used < 15_000 || used > 16_000 || r.m.UsedRatio() < 1 {
		t.Errorf("one principal holds %d of 32,000 bytes, and the ratio is %v", used, r.m.UsedRatio())
	}
	r.failOver()
	r.checkAudit()

	_, err := r.Do(commitAs("greedy", "more", 0))
	if err == nil || err.Reason != call.ReasonGroupFull || !strings.Contains(err.Message, `"greedy"`) {
		t.Errorf("a further group: %v", err)
	}
	r.expect(commitAs("greedy", "greedy0", 300), "") // a commit that needs no room
	r.expect(commitAs("modest", "new", 1000), "")

	member := r.client("", "range")
	member.Principal = "greedy"
	r.expect(&member.JoinGroup, call.ReasonGroupFull)

	for i := range groups {
		r.expect(&call.DeleteGroup{GroupRef: call.GroupRef{Group: fmt.Sprint("greedy", i)}}, "")
	}
	r.expect(commitAs("greedy", "more", 0), "")
	r.checkAudit()
}

func TestAGroupIsChargedToThePrincipalThatLastEnlargedIt(t *testing.T) {
	r := newRig(t, Config{StateBytes: 16_000})
	owner := func(want string) {
		t.Helper()
		if g, _ := r.m.state.group("g"); g.owner != want || r.m.HasOwners() != (want != "") {
			t.Errorf("the owner is %q, want %q", g.owner, want)
		}
		r.checkAudit()
	}
	r.expect(commitAs("", "g", 2000), "")
	owner("")
	r.expect(commitAs("a", "g", 2001), "")
	owner("a")
	r.expect(commitAs("b", "g", 2001), "")
	owner("a")

	// The room of b would hold the added byte, but not the whole group.
	r.expect(commitAs("b", "h", 0), "")
	r.expect(commitAs("b", "i", 4000), "")
	r.expect(commitAs("b", "h", 3000), "")
	r.expect(commitAs("b", "g", 2002), call.ReasonGroupFull)
	r.expect(commitAs("c", "g", 2002), "")
	owner("c")
}

func TestOffsetsDoNotKeepExistingGroupsFromRebalancing(t *testing.T) {
	for name, principals := range map[string][]string{
		"without authentication": {""},
		"own offsets":            {"a"},
		"offsets of others":      {"b", "c", "d"},
		"offsets without owner":  {"", "a"},
	} {
		for _, limit := range []int{64_000, 16_000} { // the second is lower than when the offsets were stored
			t.Run(fmt.Sprint(name, "/", limit), func(t *testing.T) {
				r := newRig(t, Config{StateBytes: 64_000})
				member := r.client("", "range")
				if principals[len(principals)-1] != "" {
					member.Principal = "a"
				}
				r.expect(commitAs(member.Principal, member.Group, 0), "")
				for _, principal := range principals {
					r.fill(principal)
				}
				r.m.config.StateBytes = limit

				member.Protocols[0].Data = make([]byte, 1000)
				member.join()
				r.pass(initialDelay)
				member.joined()
				sync := member.sync(member)
				sync.Principal, sync.Assignments[0].Data = member.Principal, make([]byte, 1000)
				r.expect(sync, "")
				r.checkAudit()

				oversized := r.client("", "range")
				oversized.Principal, oversized.Protocols[0].Data = member.Principal, make([]byte, 48_000)
				r.expect(&oversized.JoinGroup, call.ReasonGroupFull)
			})
		}
	}
}
