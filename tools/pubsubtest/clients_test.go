//go:build integration

package pubsubtest

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2"
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// checkScenario checks the output of a scenario, which has a line "PHASE KEY VALUE" per delivery.
// Each client keeps one ordered subscription streaming through these phases:
//
//   - live: it publishes the numbers 0 to 89 in three batches, over three ordering keys.
//   - time: it seeks to the publish time of the second batch.
//   - snapshot: it seeks to a snapshot taken before the third batch. The snapshot comes from a new
//     subscription, because the clients do not report when their acks have arrived.
//   - nack: it rejects one message five times and prints the delivery attempts.
//   - dead: it receives that message from the dead-letter topic.
func checkScenario(t *testing.T, lines string) {
	t.Helper()
	want := map[string][]string{"nack poison": {"1", "2", "3", "4", "5"}, "dead poison": {"test 5"}}
	for phase, first := range map[string]int{"live": 0, "time": 30, "snapshot": 60} {
		for n := first; n < 90; n++ {
			key := fmt.Sprintf("%s k%d", phase, n%3)
			want[key] = append(want[key], strconv.Itoa(n))
		}
	}
	got := map[string][]string{}
	for line := range strings.Lines(lines) {
		phase, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		key, value, _ := strings.Cut(rest, " ")
		got[phase+" "+key] = append(got[phase+" "+key], value)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("deliveries (-want +got):\n%s", diff)
	}
}

func TestIntegrationPython(t *testing.T) { testLanguage(t, "python", "scenario.py", "exactly_once.py") }
func TestIntegrationNode(t *testing.T)   { testLanguage(t, "node", "scenario.js", "exactly-once.js") }
func TestIntegrationJava(t *testing.T)   { testLanguage(t, "java", "Scenario.java", "ExactlyOnce.java") }

func testLanguage(t *testing.T, language, scenario, exactlyOnce string) {
	t.Parallel()
	const script = "testdata/run.sh"
	output(t, nil, "sh", script, language, "install")
	t.Run("lint", func(t *testing.T) { output(t, nil, "sh", script, language, "lint") })
	t.Run("scenario", func(t *testing.T) {
		n := startDev(t)
		checkScenario(t, output(t, clientEnvironment(t, n), "sh", script, language, "run", scenario))
		awaitAcknowledged(t, nativeClient(t, n))
	})
	t.Run("exactly-once", func(t *testing.T) {
		testExactlyOnce(t, func(n *node) string {
			return output(t, clientEnvironment(t, n), "sh", script, language, "run", exactlyOnce)
		})
	})
	t.Run("docs", func(t *testing.T) { testExample(t, filepath.Ext(scenario)[1:], "sh", script, language, "run") })
}

func TestIntegrationGo(t *testing.T) {
	t.Parallel()
	t.Run("scenario", func(t *testing.T) {
		n := startDev(t)
		checkScenario(t, goScenario(t, googleClient(t, n), false))
		awaitAcknowledged(t, nativeClient(t, n))
	})
	t.Run("exactly-once", func(t *testing.T) {
		testExactlyOnce(t, func(n *node) string { return goExactlyOnce(t, googleClient(t, n)) })
	})
	t.Run("docs", func(t *testing.T) { testExample(t, "go", "go", "run") })
}

// clientEnvironment points a program at the node and turns off metadata detection and telemetry.
func clientEnvironment(t *testing.T, n *node) []string {
	return []string{
		"PUBSUB_EMULATOR_HOST=" + n.endpoint(t), "no_grpc_proxy=127.0.0.1",
		"NO_GCE_CHECK=true", "METADATA_SERVER_DETECTION=none", "OTEL_SDK_DISABLED=true",
	}
}

// testExample runs a language's first code block in the manual, which publishes "hello" to "orders".
func testExample(t *testing.T, extension, program string, args ...string) {
	page, err := os.ReadFile("../../docs/guides/pubsub.md")
	check(t, err)
	_, section, _ := strings.Cut(string(page), "## Client libraries\n")
	_, code, found := strings.Cut(section, "```"+extension+"\n")
	if !found {
		t.Fatalf("docs/guides/pubsub.md has no %s example", extension)
	}
	code, _, _ = strings.Cut(code, "```")
	file := filepath.Join(t.TempDir(), "Example."+extension)
	check(t, os.WriteFile(file, []byte(code), 0o600))

	n := startDev(t)
	c := googleClient(t, n)
	createTopic(t, c, "orders")
	next := receive(t, createSubscription(t, c, subscription("billing", "orders")), 0, (*pubsub.Message).Ack)
	id := strings.TrimSpace(output(t, clientEnvironment(t, n), program, append(args, file)...))
	if m := next(); m.ID != id || string(m.Data) != "hello" {
		t.Errorf("received %q with ID %s, want hello with ID %s", m.Data, m.ID, id)
	}
}

func goScenario(t *testing.T, c *pubsub.Client, pauses bool) string {
	ctx, admin := stepContext(t), c.SubscriptionAdminClient
	orders := createTopic(t, c, "orders")
	createTopic(t, c, "dead")
	billing := subscription("billing", "orders")
	billing.EnableMessageOrdering, billing.RetainAckedMessages = true, true
	billing.DeadLetterPolicy = &pubsubpb.DeadLetterPolicy{DeadLetterTopic: topicName("dead"), MaxDeliveryAttempts: 5}
	nextDeadLetter := receive(t, createSubscription(t, c, subscription("audit", "dead")), 0, (*pubsub.Message).Ack)
	next := receive(t, createSubscription(t, c, billing), 0, func(m *pubsub.Message) {
		if string(m.Data) == "poison" {
			m.Nack()
		} else {
			m.Ack()
		}
	})
	var out strings.Builder
	report := func(phase string, count int) (earliest time.Time) {
		for i := range count {
			m := next()
			fmt.Fprintf(&out, "%s %s %s\n", phase, m.OrderingKey, m.Data)
			if i == 0 || m.PublishTime.Before(earliest) {
				earliest = m.PublishTime
			}
		}
		return earliest
	}
	liveBatch := func(start int) time.Time {
		var batch []*pubsub.Message
		for n := start; n < start+30; n++ {
			batch = append(batch, &pubsub.Message{Data: fmt.Append(nil, n), OrderingKey: fmt.Sprint("k", n%3)})
		}
		publish(t, orders, batch...)
		return report("live", 30)
	}

	liveBatch(0)
	if pauses { // see pauseVariable
		nextDeadLetter()
	}
	secondBatch := timestamppb.New(liveBatch(30))
	marker := createSubscription(t, c, subscription("marker", "orders"))
	snapshot := snapshotName("checkpoint")
	_, err := admin.CreateSnapshot(ctx, &pubsubpb.CreateSnapshotRequest{Name: snapshot, Subscription: marker.String()})
	check(t, err)
	liveBatch(60)

	seek := &pubsubpb.SeekRequest{Subscription: billing.Name, Target: &pubsubpb.SeekRequest_Time{Time: secondBatch}}
	_, err = admin.Seek(ctx, seek)
	check(t, err)
	report("time", 60)
	seek.Target = &pubsubpb.SeekRequest_Snapshot{Snapshot: snapshot}
	_, err = admin.Seek(ctx, seek)
	check(t, err)
	report("snapshot", 30)

	publish(t, orders, &pubsub.Message{
		Data: []byte("poison"), OrderingKey: "k0", Attributes: map[string]string{"origin": "test"},
	})
	for range 5 {
		if m := next(); m.DeliveryAttempt != nil {
			fmt.Fprintf(&out, "nack %s %d\n", m.Data, *m.DeliveryAttempt)
		}
	}
	m := nextDeadLetter()
	fmt.Fprintf(&out, "dead %s %s %s\n",
		m.Data, m.Attributes["origin"], m.Attributes["CloudPubSubDeadLetterSourceDeliveryCount"])
	return out.String()
}
