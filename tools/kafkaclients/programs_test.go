//go:build integration

package kafkaclients

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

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
	contains(t, c.run("", "kcat", args(token, "-L")...), "3 brokers", `topic "t" with 1 partitions`)
	_, log, _ := c.try("", "kcat", args("wrong", "-L", "-m", "2")...)
	contains(t, log, "the token is invalid")
}

func TestIntegrationConfluentKafka(t *testing.T) {
	start(t, false).run("", "sh", "testdata/run.sh", "python", "confluent.py")
}

func TestIntegrationKafkaJS(t *testing.T) {
	c := start(t, false)
	c.run("", "sh", "testdata/run.sh", "node", "kafkajs.js")
	got := ""
	for _, r := range c.consume("KafkaJS", 4) {
		got += fmt.Sprintf("%s=%s ", r.Key, r.Value)
	}
	contains(t, got, "=a k=b =a k=b")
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

	for want, args := range map[string][]string{
		"cleanup.policy=compact is not supported": c.javaArgs("TopicCommand",
			"--create --topic c --config cleanup.policy=compact"),
		"does not support the new CONSUMER group protocol": c.javaArgs("consumer.ConsoleConsumer",
			"--topic c --command-property group.protocol=consumer"),
	} {
		stdout, stderr, _ := c.try("", "sh", args...)
		contains(t, stdout+stderr, want)
	}
}
