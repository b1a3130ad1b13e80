package subscription

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// The nack's entry would follow the end of the session and have no effect.
func TestNackIsRefusedWhileItsMemberLeaves(t *testing.T) {
	b := newBench(t, 1)
	delivered := b.pull("a", 1, 3)
	b.nacked("a", delivered.Generation, 0, 0) // also returns offset 1, so the next nack only records its sequence
	b.Call(&call.Leave{Target: target(), Member: "a"})
	nack := b.Call(&call.NackCursors{Target: target(), Member: "a", Generation: delivered.Generation, Sequence: 1,
		Offsets: inPartition(0, 1)})
	b.Settle()

	answer := b.Answers[nack]
	err := answer.Err
	if err == nil {
		err = answer.Resp.(*call.Acked).Results[0].Err
	}
	if err == nil || err.Reason != model.ReasonFenced {
		t.Errorf("the nack returned %v, want %s", err, model.ReasonFenced)
	}
}

// The leases of a canceled pull are returned by a further entry. If a retry got them before that entry is
// applied, two members would hold the same messages.
func TestRetriedPullDoesNotReplayLeasesThatAreBeingReturned(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{})
	generation := b.grant("a", 1).Generation
	b.Cancel(b.Call(&call.Deliver{Target: target(), Member: "a", Generation: generation, PullSequence: 1, Token: 7,
		Ranges: []call.Range{span(0, 0, 3)}}))
	b.Commit(1)
	if b.Pending() != 1 {
		t.Fatalf("%d entries are pending, want the one that returns the leases", b.Pending())
	}

	retry := b.Call(&call.Grant{Target: target(), Member: "a", PullSequence: 1})
	if granted := b.granted(retry); granted.Replay {
		t.Errorf("the retry replays %v", granted.Ranges)
	}
}

func TestExtendingAnAckedMessageSucceedsWhileALaterLeaseExpires(t *testing.T) {
	b := configured(t, 1, model.SubscriptionSettings{AckDeadline: time.Second})
	generation := b.pull("a", 1, 4).Generation
	b.acked("a", generation, 0, 2, 2)
	b.Advance(time.Second + 100*time.Millisecond)
	if b.Pending() == 0 {
		t.Fatal("the lease is not expiring")
	}
	extend := func(offset model.Offset) func() *model.Error {
		ref := b.Call(&call.ExtendLeases{Target: target(), Member: "a", Generation: generation,
			Offsets: inPartition(0, offset)})
		return func() *model.Error { return b.Answers[ref].Resp.(*call.Acked).Results[0].Err }
	}
	acked, expiring := extend(1), extend(3)
	b.Settle()
	if acked() != nil || expiring() == nil {
		t.Errorf("the acked message got the error %v, and the expiring one %v", acked(), expiring())
	}
}

// The member sees the response of only one try. If another leased more, a key's later messages could come first.
func TestOnlyOneTryOfAPullLeasesMessages(t *testing.T) {
	for name, shareAnEntry := range map[string]bool{"one entry": true, "two entries": false} {
		b := sharedBench(t, 1, model.SubscriptionSettings{})
		generation := b.grant("a", 1).Generation
		b.grant("b", 1)
		try := func(member model.MemberID, token uint64, from model.Offset) *call.Deliver {
			return &call.Deliver{Target: target(), Member: member, Generation: generation, PullSequence: 1, Token: token,
				Ranges: []call.Range{span(0, from, from+2)}}
		}
		if shareAnEntry {
			b.Call(try("b", 6, 0)) // the others wait for its entry
		}
		first, retry := b.Call(try("a", 7, 2)), b.Call(try("a", 8, 4))
		b.Settle()
		if answer := b.Answers[first]; answer.Err != nil {
			t.Errorf("%s: the first try failed: %v", name, answer.Err)
		}
		if answer := b.Answers[retry]; answer.Err == nil || answer.Err.Reason != call.ReasonGrantAnew {
			t.Errorf("%s: the retry got %+v, want to be told to pull again", name, answer.Resp)
		}
		if !b.grant("a", 1).Replay {
			t.Errorf("%s: the next try does not repeat the first", name)
		}
	}
}
