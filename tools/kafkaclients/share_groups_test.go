//go:build integration

package kafkaclients

import (
	"flag"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/internal/testkit/realkafka"
)

var onKafka = flag.Bool("on-kafka", false, "run the tests that hold for both brokers on Apache Kafka")

// startEither is start for a test that uses only Kafka's protocol. With -on-kafka, the cluster has no nodes.
func startEither(t *testing.T) *cluster {
	if !*onKafka {
		return start(t, false)
	}
	t.Parallel()
	return &cluster{t: t, brokers: []string{realkafka.Start(t)}}
}

func (c *cluster) produceValues(topic string, values ...string) {
	c.t.Helper()
	var records []*kgo.Record
	for _, value := range values {
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(value)})
	}
	check(c.t, c.franz().ProduceSync(c.context(), records...).FirstErr())
}

// awaitShareLag waits until a share group has a lag in partition 0.
func (c *cluster) awaitShareLag(group, topic string, want int64) {
	c.t.Helper()
	admin, ctx := kadm.NewClient(c.franz()), c.context()
	c.eventually(ctx, func() error {
		groups, err := admin.DescribeShareGroupOffsets(ctx, group)
		got, found := groups[group].Offsets.Lookup(topic, 0)
		if err == nil && (!found || got.Lag != want) {
			return fmt.Errorf("the group has %+v, want a lag of %d", groups[group], want)
		}
		return err
	})
}

func TestIntegrationShareGroupTools(t *testing.T) {
	c := startEither(t)
	c.createTopic("jobs", 1)
	c.produceValues("jobs", "first", "second", "third")
	session := startShell(c)
	// expect runs a script, whose output must match all patterns. Some scripts report a failure only there.
	expect := func(script, args string, patterns ...string) {
		t.Helper()
		output := session.run(fmt.Sprintf("%s --bootstrap-server %s %s || true", script, c.bootstrap(), args))
		for _, pattern := range patterns {
			if !regexp.MustCompile("(?m)" + strings.ReplaceAll(pattern, " ", " +")).MatchString(output) {
				t.Fatalf("%s %s: nothing matches %q in:\n%s", script, args, pattern, output)
			}
		}
	}
	const configs, groups, console = "kafka-configs.sh", "kafka-share-groups.sh", "kafka-console-share-consumer.sh"
	const consume = "--group workers --topic jobs --timeout-ms 60000 --formatter-property print.delivery=true "

	expect(configs, "--group workers --alter --add-config share.auto.offset.reset=earliest,share.delivery.count.limit=4",
		"^Completed updating config for group workers")
	expect(configs, "--entity-type groups --describe", "share.auto.offset.reset=earliest", "share.delivery.count.limit=4")
	expect(console, consume+"--max-messages 3 --release", `^Delivery:1\tfirst`)
	// The last consumer may have received the records again before it closed.
	expect(console, consume+"--max-messages 3", `^Delivery:[23]\tfirst$`, `\tsecond$`, `\tthird$`)
	c.awaitShareLag("workers", "jobs", 0)
	expect(groups, "--list --state", "^workers Empty")

	expect(groups, "--group workers --reset-offsets --topic jobs --to-earliest --execute", "^workers jobs 0 0")
	expect(groups, "--group workers --describe", `^workers jobs 0 0 (\S+ )?3`)
	expect(console, consume+"--max-messages 3 --reject", `^Delivery:1\tfirst$`, `^Delivery:1\tthird$`)
	c.awaitShareLag("workers", "jobs", 0)

	member := c.franz(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.ClientID("franz"))
	c.produceValues("jobs", "fourth")
	if got := member.PollFetches(c.context()).Records(); len(got) != 1 || string(got[0].Value) != "fourth" {
		t.Fatalf("got %v, want only the record after the rejected ones", got)
	}
	expect(groups, "--group workers --describe --members", `^workers \S+ /127.0.0.1 franz (1 )?jobs:0`)
	expect(groups, "--group workers --delete", "not EMPTY|GroupNotEmpty")
	member.Close()

	expect(groups, "--group workers --delete-offsets --topic jobs", "^jobs Successful")
	expect(groups, "--group workers --delete", "was successful")
	expect(groups, "--group workers --describe --state", "GroupIdNotFound|not found|does not exist")
	expect(configs, "--group workers --describe", "share.delivery.count.limit=4") // it outlives the group
}

func TestIntegrationEcosystemSpringShareListener(t *testing.T) {
	c := startEither(t)
	c.createTopic("jobs", 1)
	c.createTopic("calls", 1)
	must(kafkatest.ConfigureGroup("workers", "share.delivery.count.limit", "5").RequestWith(c.context(), c.franz()))
	c.produceValues("jobs", "first", "invalid", "poison", "flaky", "last")
	app := c.startJVM(c.compileJava("testdata/spring"), "-Dbrokers="+c.bootstrap(), "Jobs")
	c.awaitShareLag("workers", "jobs", 0)
	app.stop()

	calls, _ := c.readToEnd("calls")
	want := updates{"first": {"1"}, "last": {"1"}, "invalid": {"1"}, "flaky": {"1", "2"},
		"poison": {"1", "2", "3", "4", "5"}}
	if got := updatesOf(calls); !maps.EqualFunc(got, want, slices.Equal) {
		t.Errorf("the listener was called with the delivery counts\n%v, want\n%v", got, want)
	}
}
