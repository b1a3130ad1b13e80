package world

import (
	"os"
	"strings"
	"testing"
)

// FiringAlerts mirrors these expressions. If one changes, change Firing too.
func TestAlertsMatchTheShippedRules(t *testing.T) {
	rules, err := os.ReadFile("../../../deploy/monitoring/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	const withLeader = " and on (job, instance) tapedeck_metadata_leader_known == 1) > 0"
	for alert, condition := range map[Alert]string{
		PeerUnreachable:             "tapedeck_peer_up == 0",
		NoMetadataLeader:            "tapedeck_metadata_leader_known == 0",
		PartitionsLeaderless:        "tapedeck_partitions_leaderless" + withLeader,
		PartitionsUnderReplicated:   "tapedeck_partitions_under_replicated" + withLeader,
		CoordinatorLeaderless:       `tapedeck_system_groups_leaderless{kind="coordinator"}` + withLeader,
		SystemGroupsUnderReplicated: "tapedeck_system_groups_under_replicated" + withLeader,
		DiskLow:                     "tapedeck_disk_low == 1",
	} {
		_, rest, _ := strings.Cut(string(rules), "alert: "+string(alert)+"\n")
		if expr, _, _ := strings.Cut(rest, "\n"); !strings.Contains(expr, condition) {
			t.Errorf("%s is %q, but the simulator evaluates %q", alert, expr, condition)
		}
	}
}
