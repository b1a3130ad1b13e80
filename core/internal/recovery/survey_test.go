package recovery

import (
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// deafHost is node n1, which has heard no other.
type deafHost struct{ Host }

func (deafHost) Self() model.NodeID                  { return "n1" }
func (deafHost) Contact(n model.NodeID) call.Contact { return call.Contact{Node: n} }

// The advice to start the node or to name it as lost would be wrong for one that has just started.
func TestASurveyWaitsForANodeThatOnlyOthersHaveHeard(t *testing.T) {
	for want, seenByN2 := range map[string]call.Contact{
		"node n3 has not reported":      {Node: "n3", Disk: 7},
		"a better replica may be on n3": {Node: "n3"},
	} {
		report := &call.NodeInspection{Contacts: []call.Contact{seenByN2}, Copies: make([]call.ReplicaCopy, 1)}
		v := &survey{service: &Service{host: deafHost{}}, nodes: []*surveyed{
			{Node: model.Node{ID: "n2"}, report: report},
			{Node: model.Node{ID: "n3", Disk: 7}},
		}}
		err := v.checkComplete(func(*surveyed) bool { return false })
		if err == nil || !strings.Contains(err.Message, want) {
			t.Fatalf("got %v, want %q", err, want)
		}
		if isRetried := err.Code == model.Unavailable; isRetried != (seenByN2.Disk != 0) {
			t.Errorf("%q has the code %v", err.Message, err.Code)
		}
	}
}
