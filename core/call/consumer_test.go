package call

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/compat"
)

func TestAConsumerKeepsItsKindAtEveryVersion(t *testing.T) {
	detached, buffered := &Detached{}, Buffered{On: true}
	for _, c := range []struct {
		pull     Pull
		beforeV6 Consumer
	}{
		{Pull{Consumer: ConsumerNative, PullSequence: 1}, ConsumerNative},
		{Pull{Consumer: ConsumerPush, Detached: detached}, ConsumerPush},
		{Pull{Consumer: ConsumerDetached, Detached: detached, PullSequence: 1}, ConsumerDetached},
		{Pull{Consumer: ConsumerPubSubPull, Detached: detached, Buffered: buffered}, ConsumerPush},
		{Pull{Consumer: ConsumerPubSubStream, Detached: detached, Buffered: buffered, PullSequence: 1}, ConsumerDetached},
		{Pull{Consumer: ConsumerShare, Detached: detached, Buffered: buffered}, ConsumerPush},
	} {
		if err := CheckConsumer(&c.pull); err != nil {
			t.Errorf("kind %d: %v", c.pull.Consumer, err)
		}
		for version := compat.V1; version <= compat.Latest(); version++ {
			stated, b := EncodeConsumer(&c.pull, version)
			want := c.pull.Consumer
			if version < compat.V6 {
				want = c.beforeV6
			}
			if got := DecodeConsumer(stated, c.pull.Detached != nil, c.pull.PullSequence, b); got != want {
				t.Errorf("kind %d arrives as %d at version %d; want %d", c.pull.Consumer, got, version, want)
			}
			isStated := stated == c.pull.Consumer && b == c.pull.Buffered
			if (version >= compat.V7 && !isStated) || (version < compat.V7 && stated != ConsumerNative) {
				t.Errorf("kind %d is sent as %d with %+v at version %d", c.pull.Consumer, stated, b, version)
			}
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
