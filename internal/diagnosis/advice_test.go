package diagnosis

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// slowGroup has one member, which commits half of what is published to its only partition.
func slowGroup() *call.GroupDescription {
	d := stuckGroup()
	p := &d.Partitions[0]
	p.Offset = 60
	p.Progress = call.CommitProgress{Window: 30 * time.Second, Advanced: 30}
	p.Backlog = call.GroupBacklog{OldestTime: now - model.Wall(4*time.Minute), Published: 60, PublishedKnown: true}
	return d
}

func slowSample() *sample {
	s := newSample()
	s.flows(30, 60)
	return s
}

func TestTheAdviceToAddPartitionsIsSafe(t *testing.T) {
	slow, limited := slowSample(), newSample()
	slow.Partitions = slow.Partitions[3:]
	limited.p.Obstacle = call.Obstacle{Kind: call.ObstacleLimit, Limit: "partition_window"}
	for _, d := range []Diagnosis{OfGroup(slowGroup()), Of(&slow.GetSubscriptionResult),
		Of(&limited.GetSubscriptionResult)} {
		for _, want := range []string{"add partitions", "auto.offset.reset=earliest", "Keys also move"} {
			if !strings.Contains(d.Advice, want) {
				t.Errorf("no %q in %q", want, d.Advice)
			}
		}
	}
}
