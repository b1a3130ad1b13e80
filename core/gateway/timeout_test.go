package gateway

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestSlowLeaderIsNotReportedAsUnreachable(t *testing.T) {
	f := newFake(t)
	f.leaders[model.FirstPartitionGroup] = "b"
	f.g.Request(1, &call.Fetch{Topic: "orders"}, f.now.Add(10*time.Millisecond))
	f.pass(20 * time.Millisecond)
	const want = `the request for partition 0 of topic "orders" timed out after 10ms, waiting for node b`
	if err := f.refused(1, model.ReasonNoLeader); err.Message != want {
		t.Errorf("got %q", err.Message)
	}
}
