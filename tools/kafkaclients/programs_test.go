//go:build integration

package kafkaclients

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

func TestIntegrationKcat(t *testing.T) {
	c := start(t, true)
	must(c.Nodes[0].Client.CreateTopic(c.context(), &tapedeckv1.CreateTopicRequest{Name: "t"}))
	token := string(must(os.ReadFile(filepath.Join(c.Security.Dir, "admin.token"))))
	args := func(password string, more ...string) []string {
		return append([]string{"-b", c.bootstrap(), "-X", "security.protocol=SASL_SSL", "-X", "sasl.mechanism=PLAIN",
			"-X", "ssl.ca.location=" + c.Security.CAFile(), "-X", "sasl.username=u", "-X", "sasl.password=" + password},
			more...)
	}
	want := ""
	for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		lines := strings.Repeat(codec+":"+strings.Repeat("v", 100)+"\n", 100)
		_, log, err := c.try(lines, "kcat", args(token, "-P", "-t", "t", "-K:", "-z", codec, "-d", "msg")...)
		check(t, err)
		contains(t, log, strings.Replace(codec, "none", "uncompressed", 1)+")") // it drops codecs that it thinks are missing
		want += lines
	}
	if got := c.run("", "kcat", args(token, "-C", "-t", "t", "-K:", "-e")...); got != want {
		t.Errorf("consumed %d bytes that differ from the %d produced", len(got), len(want))
	}
	member := args(token, "-G", "g", "-X", "auto.offset.reset=earliest", "-K:", "-e", "t")
	if got := c.run("", "kcat", member...); got != want {
		t.Errorf("a group consumed %d bytes that differ from the %d produced", len(got), len(want))
	}
	c.run("k:new\n", "kcat", args(token, "-P", "-t", "t", "-K:")...)
	if got := c.run("", "kcat", member...); got != "k:new\n" {
		t.Errorf("the group's next member got %.100q", got)
	}
	contains(t, c.run("", "kcat", args(token, "-L")...), "3 brokers", `topic "t" with 1 partitions`)
	_, log, _ := c.try("", "kcat", args("wrong", "-L", "-m", "2")...)
	contains(t, log, "the token is invalid")
}

func TestIntegrationConfluentKafka(t *testing.T) {
	start(t, false).run("", "sh", "testdata/run.sh", "python", "confluent.py")
}

func TestIntegrationKafkaJS(t *testing.T) {
	start(t, false).run("", "sh", "testdata/run.sh", "node", "kafkajs.js")
}

// javaArgs returns the arguments of sh that run one of Kafka's tools. Telemetry needs an API that
// Tapedeck does not advertise.
func (c *cluster) javaArgs(class, args string) []string {
	class = "org.apache.kafka.tools." + class
	return append([]string{"testdata/run.sh", "java", class, "--bootstrap-server", c.bootstrap()}, strings.Fields(args)...)
}

func (c *cluster) java(input, class, args string) string {
	c.t.Helper()
	return c.run(input, "sh", c.javaArgs(class, args)...)
}

func TestIntegrationJavaTools(t *testing.T) {
	c := start(t, false)
	c.java("", "TopicCommand", "--create --topic Java --partitions 1 --replication-factor 3 --config retention.ms=-1")
	c.java("", "ConfigCommand", "--alter --topic Java --add-config max.message.bytes=2097152")
	contains(t, c.java("", "ConfigCommand", "--describe --topic Java"), "max.message.bytes=2097152")

	c.java("a\nb\nc\n", "ConsoleProducer", "--topic Java --compression-codec snappy")
	contains(t, c.java("", "VerifiableProducer", "--topic Java --max-messages 1000"), `"sent":1000,"acked":1000`)
	offsets := filepath.Join(t.TempDir(), "offsets.json")
	check(t, os.WriteFile(offsets, []byte(`{"partitions":[{"topic":"Java","partition":0,"offset":1}],"version":1}`),
		0o600))
	contains(t, c.java("", "DeleteRecordsCommand", "--offset-json-file "+offsets), "low_watermark: 1")
	contains(t, c.java("", "consumer.ConsoleConsumer", "--topic Java --partition 0 --offset earliest --max-messages 1002"),
		"b\nc\n0\n1\n", "\n999\n")
	contains(t, c.java("", "GetOffsetShell", "--topic Java"), "Java:0:1003")

	c.java("", "TopicCommand", "--alter --topic Java --partitions 2")
	contains(t, c.java("", "TopicCommand", "--describe"), "PartitionCount: 2", "ReplicationFactor: 3", "retention.ms=-1")
	c.java("", "TopicCommand", "--delete --topic Java")
}

func TestIntegrationJavaGroups(t *testing.T) {
	c := start(t, false)
	c.createTopic("t", 2)
	for _, value := range []string{"a", "b", "c"} {
		c.fill("t", 2, value)
	}
	groups := func(args string) string { // with single spaces between the columns
		return strings.Join(strings.Fields(c.java("", "consumer.group.ConsumerGroupCommand", args)), " ")
	}
	got := c.java("", "consumer.ConsoleConsumer",
		"--include t.* --group g --from-beginning --max-messages 6 --command-property group.protocol=consumer")
	if sorted := slices.Sorted(strings.FieldsSeq(got)); fmt.Sprint(sorted) != "[a a b b c c]" {
		t.Errorf("the console consumer printed %q", got)
	}
	contains(t, groups("--describe --group g"), "g t 0 3 3 0", "g t 1 3 3 0")
	contains(t, groups("--reset-offsets --group g --topic t --to-offset 2 --execute"), "g t 0 2", "g t 1 2")
	got = c.java("", "VerifiableConsumer", "--topic t --group-id g --max-messages 2")
	contains(t, got, `"partition":0,"count":1,"minOffset":2`, `"partition":1,"count":1,"minOffset":2`, `"success":true`)

	contains(t, groups("--delete-offsets --group g --topic t:0"), "t 0 Successful")
	if g := c.awaitGroup("g", caughtUp); len(g.Partitions) != 1 {
		t.Errorf("after the deletion of an offset, the group is %v", g)
	}
	c.expect(c.franz(kgo.ConsumerGroup("live"), kgo.ConsumeTopics("t"), kgo.ClientID("franz"),
		kgo.ConsumeResetOffset(kgo.NewOffset().At(2))), 2, "c")
	contains(t, groups("--list --state"), "g Empty", "live Stable")
	contains(t, groups("--describe --group live --members --verbose"), "/127.0.0.1 franz 2", "t:0,1")
	contains(t, groups("--delete --group g --group live"), "GroupNotEmptyException", "deleted successfully: 'g'")
	if _, err := c.Nodes[0].Client.GetGroup(c.context(), "g"); err == nil ||
		!strings.Contains(err.Error(), "does not exist") {
		t.Errorf("after its deletion, the group gives %v", err)
	}
}

func TestIntegrationJavaUnsupportedFeatures(t *testing.T) {
	c := start(t, false)
	c.createTopic("t", 1)
	for want, args := range map[string][]string{
		"unclean.leader.election.enable=true is not supported": c.javaArgs("TopicCommand",
			"--create --topic c --config unclean.leader.election.enable=true"),
		"TransactionalIdAuthorizationException": c.javaArgs("ProducerPerformance",
			"--topic t --transactional-id t --num-records 1 --record-size 1 --throughput -1"),
	} {
		stdout, stderr, err := c.try("", "sh", args...)
		contains(t, stdout+stderr, want)
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && !exit.Exited() {
			t.Errorf("%s did not end by itself", args[2])
		}
	}
}
