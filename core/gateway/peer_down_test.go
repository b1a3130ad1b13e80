package gateway

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestPeerDownSkipsCallsOfARequestThatItEnded(t *testing.T) {
	for name, sibling := range map[string]call.Request{"retried": &call.Locate{}, "not retried": &call.MoveCursors{}} {
		t.Run(name, func(t *testing.T) {
			f := newFake(t)
			f.leaders[coordinator] = "b"
			f.g.RequestGroup(1, coordinator, &call.MoveCursors{}, f.now.Add(time.Second))
			f.g.ask(f.g.requests[1], coordinator, sibling, 0, func(call.Response, *model.Error) {
				t.Error("a call completed after its request had ended")
			})
			f.g.PeerDown("b")
			_ = f.refused(1, model.ReasonUnknownOutcome)
			f.idle()
		})
	}
}
