//go:build integration

package kafkaclients

import (
	"encoding/json"
	"flag"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	_ "github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka" // keeps the suite in go.mod
)

var full = flag.Bool("full", false, "run the other projects' suites at their full size")

// skipSlowEcosystemTest keeps a slow test out of make test-kafka.
func skipSlowEcosystemTest(t *testing.T) {
	t.Helper()
	if !*full {
		t.Skip("make kafka-ecosystem runs it")
	}
}

// franzGoTests are the tests of package kgo that use the brokers in KGO_SEEDS, except TestTxnEtl, which
// needs transactions. The package's other tests use no broker, or one with SCRAM or unsigned tokens.
var franzGoTests = strings.Fields(`
	848RegexBrokerResolves AddRemovePartitions Client_Produce Client_ProduceLargeMessages
	ConsumeMaxDecompressBatchBytes ConsumeRegex ConsumeRegexShareSkipsInternal ConsumeTopicRetrieval
	ConsumeTopicRetrieval_Many DirectPartitionPurge GroupETL GroupSimple HookPollStart
	Issue325 Issue337 Issue434 Issue523 Issue648 Issue769 Issue810 Issue831 Issue865 Issue1034
	IssueFetchLargerThanBrokerMaxReadBytes IssueProduceBrokerTooOldFailsRecords
	IssueProduceSyncManualPartitionNegativeDoesNotPanic PauseIssue489 PauseIssueOct2023 Ping Pooling
	ShareGroup ShareGroupAckOnClose ShareGroupETL ShareGroupOffsetsAdmin UnknownGroupOffsetFetchPinned`)

// franzGoFailures are the tests that fail because of a documented difference from Kafka.
var franzGoFailures = map[string]string{
	"TestConsumeRegex":                   "the topic __consumer_offsets does not exist",
	"TestConsumeRegexShareSkipsInternal": "the topic __consumer_offsets does not exist",
	"Test848RegexBrokerResolves":         "the topic __consumer_offsets does not exist",
}

func TestIntegrationFranzGoSuite(t *testing.T) {
	c := startEither(t)
	env := []string{"KGO_SEEDS=" + c.bootstrap(), "KGO_LOG_LEVEL=none"}
	if *onKafka {
		env = append(env, "KGO_TEST_RF=1")
	}
	args := []string{"github.com/twmb/franz-go/pkg/kgo", "-run", "^Test(" + strings.Join(franzGoTests, "|") + ")$"}
	if !*full {
		env = append(env, "KGO_TEST_RECORDS=5000") // of TestGroupETL's 500,000
		skipped := append(slices.Collect(maps.Keys(franzGoFailures)), "TestClient_Produce")
		// This test can release a record five times, and the group then "drops a record after its last attempt"
		// (guides/kafka.md). franz-go's CI raises Kafka's limit to 10, for which Tapedeck has no node setting.
		skipped = append(skipped, "TestShareGroupETL")
		// One of TestGroupETL's variants for KIP-848 stands for the three.
		variants := "^TestGroupETL$/^range$/^848$|^TestGroupETL$/./^848$/^static$"
		args = append(args, "-skip", "^("+strings.Join(skipped, "|")+")$|"+variants)
	}
	runSuite(t, env, franzGoFailures, args)
}

func TestIntegrationWatermillSuite(t *testing.T) {
	c := start(t, false, "--kafka-auto-create-topics")
	args := []string{"github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka", "-skip", "Marshal"} // those need no broker
	if !*full {
		args = append(args, "-short", "-run",
			"^TestCtxValues|^TestPublishSubscribe$/^Test(PublishSubscribe|ConsumerGroups|ResendOnError|ContinueAfterErrors)$")
	}
	runSuite(t, []string{"WATERMILL_TEST_KAFKA_BROKERS=" + c.bootstrap()}, nil, args)
}

// runSuite runs go test, and logs the results and their counts. A test with subtests is not counted.
func runSuite(t *testing.T, env []string, expectedFailures map[string]string, args []string) {
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"test", "-json", "-count=1", "-vet=off", "-timeout=25m"},
		args...)...)
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), os.Stderr
	out := must(cmd.StdoutPipe())
	check(t, cmd.Start())
	counts, output, ended, failed := map[string]int{}, map[string][]string{}, []string{}, []string{}
	unfinished := 0 // tests that a crash has cut off
	for decoder := json.NewDecoder(out); decoder.More(); {
		var e struct{ Action, Test, Output string }
		check(t, decoder.Decode(&e))
		lines := output[e.Test]
		switch {
		case e.Output != "":
			output[e.Test] = append(lines, e.Output)
		case e.Action == "run":
			unfinished++
		case e.Test != "" && (e.Action == "pass" || e.Action == "skip" || e.Action == "fail"):
			isSubtest := func(name string) bool { return strings.HasPrefix(name, e.Test+"/") }
			if !slices.ContainsFunc(ended, isSubtest) {
				counts[e.Action]++
			}
			unfinished, ended = unfinished-1, append(ended, e.Test)
			if e.Action != "fail" {
				t.Log(e.Action, e.Test)
			} else if !slices.ContainsFunc(failed, isSubtest) { // a subtest's failure also fails its parents
				failed = append(failed, e.Test)
				explainFailure(t, expectedFailures, e.Test, strings.Join(lines[max(0, len(lines)-40):], ""))
			}
		}
	}
	err := cmd.Wait()
	t.Logf("%d passed, %d skipped, %d failed", counts["pass"], counts["skip"], counts["fail"])
	if counts["pass"] == 0 || unfinished > 0 || err != nil && counts["fail"] == 0 {
		t.Errorf("%v, with %d tests unfinished\n%s", err, unfinished, strings.Join(output[""], ""))
	}
}

// explainFailure logs the reason for the failure of a suite's test, or fails t if none is listed.
func explainFailure(t *testing.T, expectedFailures map[string]string, test, output string) {
	t.Helper()
	if reason := expectedFailures[test]; reason != "" {
		t.Logf("%s fails because %s", test, reason)
	} else {
		t.Errorf("%s failed:\n%s", test, output)
	}
}
