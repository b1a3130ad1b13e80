package reconcile_test

import (
	"strings"
	"testing"
	"time"
)

func TestTheLogAdvisesAddingANodeOnlyOnceARepairIsDue(t *testing.T) {
	c := newCluster(t, 3, 4)
	c.down = append(c.down, testNode(2).ID)
	c.run(repairAfter - time.Second)
	if strings.Contains(c.warnings, "add a node") {
		t.Fatalf("during a short outage, the log says:\n%s", c.warnings)
	}
	c.run(repairAfter + time.Minute)
	if !strings.Contains(c.warnings, "add a node") {
		t.Fatalf("after the node has failed, the log says only:\n%s", c.warnings)
	}
}
