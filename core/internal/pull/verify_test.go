package pull

import (
	"errors"
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// withUnverified returns a rig with a partition for each pattern, and an unverified batch of one message
// for each of its letters: g can be decoded, and b cannot.
func withUnverified(t *testing.T, patterns ...string) *rig {
	r := newRig(t, make([]int, len(patterns))...)
	r.service.Unpack = func(batch.Compression, []byte, int) ([]byte, error) { return nil, errors.New("corrupt") }
	for p, pattern := range patterns {
		for _, letter := range pattern {
			v := stored(0, 1, 100, batch.Options{})
			if letter == 'b' {
				v = compressed(0, 100)
			}
			v.StampWith(r.end(p), 0, batch.Stamped)
			r.logs[p] = append(r.logs[p], v)
		}
	}
	return r
}

func TestUndecodableMessagesGetAResponseOfTheirOwn(t *testing.T) {
	r := withUnverified(t, "ggbbg")
	for _, want := range []string{"0:[0,2)", "0:[2,4)", "0:[4,5)"} {
		r.pull(call.Pull{}).expect(want)
	}
}

func TestNeitherKindOfMessageHoldsBackTheOther(t *testing.T) {
	for rand, want := range []string{"1:[0,1)", "0:[0,1)"} {
		r := withUnverified(t, "bg", "gb")
		r.rand = uint64(rand)
		r.pull(call.Pull{}).expect(want)
	}
}

func TestVerifiedBatchIsNotDecodedAgain(t *testing.T) {
	r := withUnverified(t, "g")
	r.logs[0] = append(r.logs[0], compressed(1, 100))
	r.pull(call.Pull{}).expect("0:[0,2)")
}

func TestRepeatedResponseKeepsItsUndecodableMessages(t *testing.T) {
	r := withUnverified(t, "gb")
	answer[*call.Grant](r, 1, &call.Granted{Replay: true, Ranges: []call.Range{{To: 2}}}, nil)
	r.pull(call.Pull{PullSequence: 1}).expect("0:[0,2)")
}

func TestUndecodableMessagesAreNackedIfTheyCanBeDeadLettered(t *testing.T) {
	r := withUnverified(t, "bbg")
	r.sub.Settings = model.SubscriptionSettings{Mode: model.ModeShared, MaxAttempts: 1}
	r.pull(call.Pull{Wait: maxRoundWait}).expect("0:[2,3)")
	nacks := sent[*call.NackCursors](r)
	if len(nacks) != 1 {
		t.Fatalf("%d nacks were sent", len(nacks))
	}
	complete := slices.Equal(nacks[0].Offsets, []call.PartitionOffset{{Offset: 0}, {Offset: 1}})
	if !complete || !slices.Equal(nacks[0].Deliveries, []uint64{7, 7}) {
		t.Errorf("the nack is %+v", nacks[0])
	}
}

func TestFailedNackIsNotFollowedByAnEmptyResponse(t *testing.T) {
	r := withUnverified(t, "b")
	r.sub.Settings.MaxAttempts = 1
	refused := &call.Acked{Results: []call.AckResult{{Err: model.Errorf(model.Unavailable, "busy")}}}
	answer[*call.NackCursors](r, 1, refused, nil)
	r.pull(call.Pull{}).expect("cannot nack undecodable messages: busy")
}
