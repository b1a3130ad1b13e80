package call

import (
	"testing"
)

func TestAPullKeepsTheKindThatItStates(t *testing.T) {
	detached, buffered := &Detached{}, Buffered{On: true}
	for _, pull := range []Pull{
		{Consumer: ConsumerNative, PullSequence: 1},
		{Consumer: ConsumerPush, Detached: detached},
		{Consumer: ConsumerDetached, Detached: detached, PullSequence: 1},
		{Consumer: ConsumerPubSubPull, Detached: detached, Buffered: buffered},
		{Consumer: ConsumerPubSubStream, Detached: detached, Buffered: buffered, PullSequence: 1},
		{Consumer: ConsumerShare, Detached: detached, Buffered: buffered},
	} {
		if err := CheckConsumer(&pull); err != nil {
			t.Errorf("kind %d: %v", pull.Consumer, err)
		}
		if got := pull.ConsumerKind(); got != pull.Consumer {
			t.Errorf("kind %d arrives as %d", pull.Consumer, got)
		}
	}
}

// Log entries from before cluster version 7 state no kind.
func TestAnUnstatedKindFollowsFromTheOtherFields(t *testing.T) {
	for _, c := range []struct {
		isDetached bool
		sequence   uint64
		buffered   Buffered
		want       Consumer
	}{
		{sequence: 1, want: ConsumerNative},
		{isDetached: true, want: ConsumerPush},
		{isDetached: true, sequence: 1, want: ConsumerDetached},
		{isDetached: true, buffered: Buffered{On: true}, want: ConsumerPubSubPull},
		{isDetached: true, sequence: 1, buffered: Buffered{On: true, Stream: 1}, want: ConsumerPubSubStream},
		{isDetached: true, buffered: Buffered{On: true, Stream: 1}, want: ConsumerShare},
	} {
		if got := DecodeConsumer(ConsumerNative, c.isDetached, c.sequence, c.buffered); got != c.want {
			t.Errorf("%+v: got kind %d", c, got)
		}
	}
}

func TestAKindMustFitItsPull(t *testing.T) {
	for name, pull := range map[string]Pull{
		"unknown":            {Consumer: ConsumerShare + 1, Detached: &Detached{}},
		"not detached":       {Consumer: ConsumerPush},
		"not buffered":       {Consumer: ConsumerShare, Detached: &Detached{}},
		"with a sequence":    {Consumer: ConsumerPush, Detached: &Detached{}, PullSequence: 1},
		"without a sequence": {Consumer: ConsumerDetached, Detached: &Detached{}},
	} {
		if CheckConsumer(&pull) == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}
