//go:build integration

package kafkaclients

import (
	"encoding/xml"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

var kafkaPythonFailures = map[string]string{
	"test_transactional_producer_messages": noTransactions,
	"test_transactional_producer_offsets":  noTransactions,
	"test_create_describe_delete_acls":     noACLChanges,
	"test_create_partitions":               noAssignments,
	"test_alter_partition_reassignments":   noReassignment,
	"test_elect_leaders":                   noElections,
	"test_alter_replica_log_dirs":          "AlterReplicaLogDirs is not served",
	"test_describe_metadata_quorum":        "DescribeQuorum is not served",
	"test_list_config_resources":           "ListConfigResources is not served",

	"test_describe_configs_broker_resource_returns_configs": "a broker's configuration lacks advertised.listeners",
}

// junitReport is the part of pytest's report that the test reads.
type junitReport struct {
	Cases []struct {
		Name    string    `xml:"name,attr"`
		Skipped *struct{} `xml:"skipped"`
		Failure *string   `xml:"failure"`
		Error   *string   `xml:"error"` // of a fixture
	} `xml:"testsuite>testcase"`
}

// TestEcosystemKafkaPython runs kafka-python's integration tests, except those of TLS, which start their own Kafka.
func TestEcosystemKafkaPython(t *testing.T) {
	skipSlowEcosystemTest(t)
	c := start(t, false, "--kafka-auto-create-topics") // as in the broker that the suite would start
	path := filepath.Join(t.TempDir(), "report.xml")
	cmd := exec.CommandContext(t.Context(), "sh", "testdata/kafka-python/run.sh", "-q", "--tb=short", "--show-capture=no",
		"--junit-xml="+path, "--ignore=test/integration/test_ssl_integration.py")
	// 4.3 is the latest release that this client knows.
	cmd.Env = append(os.Environ(), "KAFKA_URI=kafka://"+c.brokers[0], "KAFKA_VERSION=4.3.0")
	output, err := cmd.CombinedOutput()
	const exitTestsFailed = 1
	text, readErr := os.ReadFile(path)
	if readErr != nil || cmd.ProcessState.ExitCode() > exitTestsFailed {
		t.Fatalf("pytest did not finish: %v\n%s", errors.Join(err, readErr), output)
	}

	var report junitReport
	check(t, xml.Unmarshal(text, &report))
	var passed, skipped, failed int
	for _, test := range report.Cases {
		switch {
		case test.Error != nil:
			t.Errorf("a fixture of %s failed:\n%s", test.Name, *test.Error)
		case test.Failure != nil:
			failed++
			explainFailure(t, kafkaPythonFailures, test.Name, *test.Failure)
		case test.Skipped != nil:
			skipped++
			t.Log("skip", test.Name)
		default:
			passed++
			t.Log("pass", test.Name)
		}
	}
	t.Logf("%d passed, %d skipped, %d failed", passed, skipped, failed)
	if passed == 0 {
		t.Errorf("no test passed:\n%s", output)
	}
	check(t, c.Dead())
}
