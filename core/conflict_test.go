package core

import (
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

// An empty node logs that it waits for a peer's cluster. It can still create one if that peer falls silent.
func TestAClaimCountsAfterAnEarlierLogLineAboutThePeer(t *testing.T) {
	r := newRig(t, 1, Limits{})
	r.startAll()
	r.createTopic("orders", 1, 1)
	s := r.nodes["n1"].s
	older := *s.founding
	older.Cluster++
	s.handshake.helloed(&peer{node: model.Node{ID: "n2"}, later: true, warned: true}, &hello{founding: &older})
	if !strings.Contains(s.refused, ConflictCause) {
		t.Errorf("the node keeps serving a second cluster: %q", s.refused)
	}
}
