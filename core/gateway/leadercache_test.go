package gateway

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
)

// A paused leader keeps its connections, so a request sent to it waits for a timeout.
func TestRequestsFollowTheLocalReplicasNewLeader(t *testing.T) {
	f := newFake(t)
	f.request(1, one("k"))
	first := f.next()
	f.leaders[first.group] = first.to
	f.answer(first, &call.Appended{})
	f.leaders[first.group] = "c"
	f.request(2, one("k"))
	if to := f.next().to; to != "c" || first.to == "c" {
		t.Fatalf("asked %s and then %s; want the new leader c second", first.to, to)
	}
}

// The cache can date from a time when the local replica knew no leader, for example while it was rebuilt.
func TestACachedLeaderThatIsSilentYieldsToTheLocalReplicas(t *testing.T) {
	f := newFake(t)
	f.request(1, one("k"))
	first := f.next()
	delete(f.leaders, first.group)
	f.answer(first, &call.Appended{})
	f.leaders[first.group], f.frozen = "c", first.to
	f.request(2, one("k"))
	if to := f.next().to; to != "c" || first.to == "c" {
		t.Fatalf("asked %s and then %s; want the new leader c second", first.to, to)
	}
}
