//go:build integration

package kafkaclients

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"testing"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// The reasons that the suites of kafka-go and kafka-python share. The manual lists these differences.
const (
	noTransactions = "transactions are not supported"
	noAssignments  = "Tapedeck places replicas itself, and refuses manual assignments"
	noReassignment = "AlterPartitionReassignments is not served"
	noElections    = "ElectLeaders is not served"
	noACLChanges   = "ACLs need authentication, which the suite's broker does not have"
	noSCRAM        = "SCRAM is not supported"
)

const (
	noSASLListener = "it needs the suite's second listener, with SASL users"
	recreatesTopic = "its check for the deleted topic creates it again; it also fails with Kafka 4.4"
)

var kafkaGoFailures = map[string]string{
	"TestClientAlterClientQuotas":                      "Kafka's quotas are not supported",
	"TestClientAlterPartitionReassignments":            noReassignment,
	"TestClientAlterPartitionReassignmentsMultiTopics": noReassignment,
	"TestClientElectLeaders":                           noElections,
	"TestClientCreatePartitions":                       noAssignments,
	"TestClientCreateTopics":                           noAssignments,
	"TestClientCreateACLs":                             noACLChanges,
	"TestClientDeleteACLs":                             noACLChanges,
	"TestClientDescribeACLs":                           noACLChanges,
	"TestAlterUserScramCredentials":                    noSCRAM,
	"TestDescribeUserScramCredentials":                 noSCRAM,
	"TestClientFindCoordinator":                        noTransactions,
	"TestUnsupportedSASLMechanism":                     noSASLListener,

	"TestConn/test_delete_topics":                       recreatesTopic,
	"TestConn/test_delete_topics_with_an_invalid_topic": recreatesTopic,
	"TestConn/test_join_group_with_an_invalid_refreshTimeout": "it expects a session timeout of 3 s to be refused, " +
		"and Tapedeck's minimum is 1 s",
	"TestConn/read_a_batch_with_no_explicit_min_or_max_bytes": "it expects a whole batch from a fetch with a limit " +
		"of a few bytes, and a fetch can end within a batch",
	"TestReaderConsumerGroup/consumer_group_rebalance": "it expects two readers to get equal shares of three " +
		"partitions; it also fails with Kafka 4.4",
	"TestReaderReadCompactedMessage": "it sets segment.bytes=200, which Kafka 4.4 also refuses",

	"TestWriter/writing_a_message_with_SASL_Plain_authentication": noSASLListener,
}

// kafkaGoCrashes are the tests that panic with any broker, because their helper getOffsets calls a nil function.
const kafkaGoCrashes = "^TestReaderConsumerGroup$/^(verify_offset_committed|consumer_group_commits_on_close)"

// TestEcosystemKafkaGo runs the packages of kafka-go that use a broker, except sasl, which needs SCRAM.
func TestEcosystemKafkaGo(t *testing.T) {
	skipSlowEcosystemTest(t)
	const module = "github.com/segmentio/kafka-go"
	packages := []string{module, module + "/compress", module + "/topics"}
	if os.Getenv(ownNetworkVariable) == "" {
		download := exec.CommandContext(t.Context(), "go", append([]string{"list", "-deps", "-test"}, packages...)...)
		download.Stderr = os.Stderr
		check(t, download.Run())
		rerunInOwnNetwork(t)
		return
	}

	// The suite expects one broker at this address, and the automatic creation of topics.
	stage := harness.New("../../bin/tapedeck", t.TempDir(), rand.Uint64())
	t.Cleanup(stage.Close)
	node := must(stage.NewCluster(1, "--kafka-listen", "127.0.0.1:9092", "--kafka-advertise", "localhost:9092",
		"--kafka-auto-create-topics"))
	check(t, node.Start(t.Context()))
	// kafka-go's own CI also skips nettest. Its tests of groups mostly wait, and expect to run at once.
	runSuite(t, []string{"KAFKA_VERSION=4.4.0", "KAFKA_SKIP_NETTEST=1"}, kafkaGoFailures,
		append(packages, "-p=1", "-parallel=16", "-skip", kafkaGoCrashes))
	check(t, node.Dead())
}

const ownNetworkVariable = "KAFKACLIENTS_OWN_NETWORK"

// rerunInOwnNetwork runs the test again in a network namespace that has only loopback. A suite with fixed ports
// then cannot reach a developer's own broker, or anything else.
func rerunInOwnNetwork(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "unshare", "--map-root-user", "--net",
		"sh", "-c", `PATH=$PATH:/usr/sbin:/sbin ip link set lo up && exec "$@"`, "sh",
		os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$", "-full")
	cmd.Env = append(os.Environ(), ownNetworkVariable+"=1")
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Fatalf("the run in a network namespace failed (it needs Linux, unshare and ip): %v", err)
	}
}
