package link

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestDelayRecognizesTheBacklogOfASilence(t *testing.T) {
	const ms = int64(time.Millisecond)
	// A packet's times are in milliseconds: arrives by this node's clock, and sent by the peer's.
	type packet struct {
		arrives, sent int64
		delayed       bool
	}
	for name, packets := range map[string][]packet{
		"the first packet":        {{60_000, 0, false}},
		"a silence of one second": {{100, 100, false}, {1100, 100, false}},
		"a peer that was idle":    {{100, 100, false}, {9000, 9000, false}, {9100, 9100, false}},
		"a backlog up to its last second": {{100, 100, false},
			{4000, 200, true}, {4001, 2999, true}, {4002, 3000, false}, {4003, 4003, false}},
		"a connection that resumes after another": {{100, 100, false}, {4000, 4000, false}, {4500, 200, true}},
		"a second silence":                        {{100, 100, false}, {4000, 4000, false}, {20_000, 4100, true}},
		"a clock that is set back without a silence": {{60_000, 60_000, false},
			{60_100, 100, false}, {60_200, 200, false}},
		"a clock that is set back during a silence": {{60_000, 60_000, false},
			{62_000, 2000, true}, {63_000, 3000, true}, {64_000, 4000, true}, {65_000, 5000, true},
			{66_000, 6000, true}, {66_999, 6999, true}, {67_000, 7000, false}},
	} {
		for _, skew := range []time.Duration{0, time.Hour, -time.Hour} {
			var d Delay
			epoch := model.Wall(24*time.Hour + skew)
			for _, p := range packets {
				got := d.Observe(model.Mono(p.arrives*ms), epoch+model.Wall(p.sent*ms))
				if got != p.delayed {
					t.Errorf("%s, skew %v: the packet that arrives at %d ms is delayed: %t", name, skew, p.arrives, got)
				}
			}
		}
	}
}
