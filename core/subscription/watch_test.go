package subscription

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
)

func TestWatchEndsWhenALaterNackIsDue(t *testing.T) {
	inBothModes(t, func(b *bench, d *call.Delivered) {
		b.draw("a", 1, 1, 1)
		g := b.grant("a", 2)
		watch := []group.Ref{b.Call(&call.WatchGrant{Target: target(), Member: "a", Generation: g.Generation,
			Ranges: g.Ranges, Wait: time.Second})}
		b.giveBack("a", d, 100*time.Millisecond, 0)
		b.Advance(99 * time.Millisecond)
		b.wantAdmitted(watch, 0)
		if held := b.view().Held; held != 0 {
			b.Errorf("the watch counts as %d waiting pulls", held)
		}
		b.Advance(time.Millisecond)
		b.wantAdmitted(watch, 1)
	})
}
