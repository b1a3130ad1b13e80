package pull

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestResponseHasOnlyWhatTheCoordinatorHasRecorded(t *testing.T) {
	for want, delivered := range map[string][]call.Range{
		"1:[1,2) 0:[0,1)": {{Partition: 1, From: 1, To: 2}, {To: 1}},
		"":                nil,
		// Leaving out the message that was not read would let the next pull confirm it.
		"pull again with the same pull_sequence": {{To: 4}},
	} {
		r := newRig(t, 3, 3)
		answer[*call.Deliver](r, 1, &call.Delivered{Ranges: delivered}, nil)
		r.pull(call.Pull{}).expect(want)
	}

	r := newRig(t, 3)
	answer[*call.Deliver](r, 1, nil, model.Errorf(model.Unavailable, "no quorum"))
	r.pull(call.Pull{}).expect("no quorum")
}

// The coordinator responds like this to a repeated delivery.
func TestARecordedRangeCanSpanSeveralReads(t *testing.T) {
	r := newRig(t, 2)
	r.publish(0, 3)
	answer[*call.Read](r, 1, &call.ReadResult{Run: r.logs[0][0], Next: 2, HighWatermark: 5}, nil)
	answer[*call.Deliver](r, 1, &call.Delivered{Ranges: []call.Range{{From: 1, To: 4}}}, nil)
	r.pull(call.Pull{}).expect("0:[1,2) 0:[2,4)")
}

func TestPullStartsOverAFewTimesIfItsGrantIsUnknown(t *testing.T) {
	for failures, want := range map[int]string{maxRegrants: "0:[0,1)", maxRegrants + 1: "unknown grant"} {
		r := newRig(t, 1)
		answer[*call.Deliver](r, failures, nil, model.Reasoned(model.Unavailable, call.ReasonGrantAnew, 0, "unknown grant"))
		r.pull(call.Pull{}).expect(want)
		if grants := len(sent[*call.Grant](r)); grants != maxRegrants+1 {
			t.Errorf("%d grants for %d failures", grants, failures)
		}
	}
}

func TestRepeatedPullReturnsAllRecordedMessagesOrAnError(t *testing.T) {
	recorded := &call.Granted{Replay: true, Ranges: []call.Range{{From: 1, To: 5}}}
	r := newRig(t, 2)
	r.publish(0, 2)
	r.publish(0, 2)
	answer[*call.Grant](r, 1, recorded, nil)
	r.pull(call.Pull{PullSequence: 1, MaxMessages: 1, MaxBytes: 1}).expect("0:[1,5)")

	r.failReads(0, model.Errorf(model.Unavailable, "no leader"))
	answer[*call.Grant](r, 1, recorded, nil)
	r.pull(call.Pull{PullSequence: 1}).expect("temporarily unreadable")
}

func TestRepeatedPullHasNoMessageTwiceWhereCompactionEndsInABatch(t *testing.T) {
	r := newRig(t, 2)
	r.publish(0, 3)
	chunk := slices.Concat(r.logs[0][0], stored(2, 1, 10, batch.Options{}))
	answer[*call.Read](r, 1, &call.ReadResult{Run: chunk, Next: 3, HighWatermark: 5}, nil)
	answer[*call.Grant](r, 1, &call.Granted{Replay: true, Ranges: []call.Range{{From: 1, To: 5}}}, nil)
	p := r.pull(call.Pull{PullSequence: 1})
	p.expect("0:[1,5)")
	if got := p.result.Ranges[0].Batches; len(got) != 2 || got[1].Base() != 2 || got[1].Next() != 5 {
		t.Errorf("the range has %d batches, want the two of the log", len(got))
	}
}

func TestEmptyPullIsRecordedOnlyWithASequence(t *testing.T) {
	for sequence := range 2 {
		r := newRig(t, 0)
		r.pull(call.Pull{PullSequence: uint64(sequence)}).expect("")
		if got := len(sent[*call.Deliver](r)); got != sequence {
			t.Errorf("sequence %d: %d deliveries", sequence, got)
		}
	}
}

func TestOvertakenSharedPullTriesAgainWithoutAWait(t *testing.T) {
	for overtaken, want := range map[int]string{maxOvertaken: "0:[0,1)", maxOvertaken + 1: ""} {
		r := newRig(t, 1)
		r.sub.Settings.Mode = model.ModeShared
		answer[*call.Deliver](r, overtaken, &call.Delivered{}, nil)
		r.pull(call.Pull{}).expect(want)
	}
}

func TestSharedPullOffersSpareMessagesWithTheirKeysAndSizes(t *testing.T) {
	r := newRig(t, 5)
	r.sub.Settings = model.SubscriptionSettings{Mode: model.ModeShared, KeyOrdered: true}
	r.pull(call.Pull{MaxMessages: 2, Detached: &call.Detached{MaxInFlightBytes: 1000}})
	d := sent[*call.Deliver](r)[0]
	key, size := r.logs[0][0].Entry(0)
	described := slices.Equal(d.Keys, slices.Repeat([]uint32{key}, 5)) &&
		slices.Equal(d.Sizes, slices.Repeat([]uint32{size}, 5))
	if d.Messages != 2 || !slices.Equal(d.Ranges, []call.Range{{To: 5}}) || !described {
		t.Errorf("the delivery is %+v", d)
	}
}

func TestMessagesAreReadAgainAfterAChangeOfTheFilter(t *testing.T) {
	r := newRig(t, 0)
	r.after(100*time.Millisecond, func() {
		changed := *r.sub
		changed.Settings.Filter = "new"
		r.sub = &changed
		r.publish(0, 1)
	})
	r.pull(call.Pull{Wait: time.Second}).expect("0:[0,1)")
	if reads := sent[*call.Read](r); reads[len(reads)-1].Filter != "new" {
		t.Errorf("the last of %d reads has the filter %q", len(reads), reads[len(reads)-1].Filter)
	}
}

func TestTheCoordinatorLearnsOfAReadThatOutlastsTheSession(t *testing.T) {
	for _, c := range []struct {
		readDelay time.Duration
		reported  bool
	}{{2 * time.Second, true}, {time.Second / 2, false}} {
		r := newRig(t, 1)
		r.readDelay = c.readDelay
		r.sub.Settings.SessionTimeout = time.Second
		r.pull(call.Pull{})
		if got := sent[*call.Deliver](r)[0].ReadTime; (got >= c.readDelay) != c.reported {
			t.Errorf("%+v: the delivery reports %v", c, got)
		}
	}
}
