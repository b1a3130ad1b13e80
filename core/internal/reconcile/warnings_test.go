package reconcile_test

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestTheLogWarnsOfABlockedRepairOnlyOnceItIsDue(t *testing.T) {
	c := newCluster(t, 3, 4)
	c.must(&call.CreateTopic{Name: "single", Partitions: 3, Settings: model.TopicSettings{Replicas: 1}})
	c.run(time.Minute)
	c.down = append(c.down, testNode(2).ID)
	c.run(repairAfter - time.Second)
	if strings.Contains(c.warnings, "blocked") {
		t.Fatalf("during a short outage, the log says:\n%s", c.warnings)
	}
	c.run(repairAfter + time.Minute)
	if !strings.Contains(c.warnings, "moves are blocked") {
		t.Fatalf("after the node has failed, the log says only:\n%s", c.warnings)
	}
}
