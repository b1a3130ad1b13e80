package kafkaapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

func (c conn) describeConfigs(kind kmsg.ConfigResourceType, name string, keys ...string,
) kmsg.DescribeConfigsResponseResource {
	return call[*kmsg.DescribeConfigsResponse](c, &kmsg.DescribeConfigsRequest{Version: 4,
		IncludeSynonyms: true, IncludeDocumentation: true,
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name, ConfigNames: keys}},
	}).Resources[0]
}

// overrides returns the configs that are not defaults.
func (c conn) overrides(topic string) string {
	var all []string
	for _, config := range c.describeConfigs(kmsg.ConfigResourceTypeTopic, topic).Configs {
		if config.Source == kmsg.ConfigSourceDynamicTopicConfig {
			all = append(all, config.Name+"="+*config.Value)
		}
	}
	return strings.Join(all, " ")
}

// alteration takes changes as "OPERATION key=value", or without the equals sign for a null value.
func alteration(topic string, changes ...string) kmsg.IncrementalAlterConfigsRequestResource {
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}
	for _, change := range changes {
		op, config, _ := strings.Cut(change, " ")
		key, value, hasValue := strings.Cut(config, "=")
		out := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key,
			Op: kmsg.IncrementalAlterConfigOp(slices.Index([]string{"set", "delete", "append", "subtract"}, op))}
		if hasValue {
			out.Value = &value
		}
		r.Configs = append(r.Configs, out)
	}
	return r
}

// alter returns the code of the first resource.
func (c conn) alter(resources ...kmsg.IncrementalAlterConfigsRequestResource) kafka.Code {
	req := &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: resources}
	return kafka.Code(call[*kmsg.IncrementalAlterConfigsResponse](c, req).Resources[0].ErrorCode)
}

func TestConfigurationReadsBackAsSet(t *testing.T) {
	c := start(t, 1)
	const unused = "compression.type=zstd index.interval.bytes=1 min.cleanable.dirty.ratio=0.1 min.insync.replicas=1"
	const all = "cleanup.policy=delete " + unused + " retention.ms=100"
	c.createTopic("u", 1, 1, strings.Fields(all)...)
	equal(t, "restart", c.Restart("n1"), nil)
	c.conn = c.dial("n1")
	equal(t, "created", c.overrides("u"), all)

	described := c.describeConfigs(kmsg.ConfigResourceTypeTopic, "u", "compression.type").Configs[0]
	equal(t, "documentation", strings.HasPrefix(*described.Documentation, "Has no effect"), true)
	equal(t, "the default", *described.ConfigSynonyms[1].Value, "producer")
	native := must(c.native.GetTopic(t.Context(), &tapedeckv1.GetTopicRequest{Topic: "u"}))
	equal(t, "without effect", fmt.Sprint(native.GetUnusedKafkaConfig()), "map["+strings.ReplaceAll(unused, "=", ":")+"]")

	must(c.native.UpdateTopic(t.Context(), &tapedeckv1.UpdateTopicRequest{Topic: "u",
		RetentionTime: durationpb.New(time.Hour), LocalRetentionTime: durationpb.New(time.Minute)}))
	equal(t, "changed natively", c.overrides("u"), "cleanup.policy=delete compression.type=zstd index.interval.bytes=1 "+
		"local.retention.ms=60000 min.cleanable.dirty.ratio=0.1 min.insync.replicas=1 retention.ms=3600000")

	must(c.Call(&kmsg.AlterConfigsRequest{Version: 2, Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: 2,
		ResourceName: "u",
		Configs:      []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.bytes", Value: new("7000")}}}}}))
	equal(t, "replaced", c.overrides("u"), "retention.bytes=7000")
}

func TestIncrementalChanges(t *testing.T) {
	c := start(t, 1)
	code := c.alter(alteration("t", "set retention.ms=-1", "delete preallocate", "delete local.retention.ms",
		"delete confluent.placement.constraints", "append cleanup.policy=compact"))
	equal(t, "as MirrorMaker sends it", code, kafka.None)
	const want = "cleanup.policy=delete,compact retention.ms=-1"
	equal(t, "altered", c.overrides("t"), want)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("no key")), kafka.InvalidRecord, -1)

	for change, code := range map[string]kafka.Code{
		"set segment.ms": kafka.InvalidRequest, "set flush.ms=2": kafka.InvalidRequest, "other x=1": kafka.InvalidRequest,
		"set x=1": kafka.InvalidConfig, "append segment.ms=1": kafka.InvalidConfig,
		"subtract cleanup.policy=compact,delete": kafka.InvalidConfig,
	} {
		equal(t, change, c.alter(alteration("t", "set flush.ms=1", change)), code)
	}
	equal(t, "a repeated topic", c.alter(alteration("t", "set flush.ms=1"), alteration("t")), kafka.InvalidRequest)
	equal(t, "a missing topic", c.alter(alteration("u")), kafka.UnknownTopicOrPartition)
	must(c.Call(&kmsg.IncrementalAlterConfigsRequest{ValidateOnly: true,
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{alteration("t", "set flush.ms=1")}}))
	equal(t, "after the refusals", c.overrides("t"), want)

	c.alter(alteration("t", "subtract cleanup.policy=compact", "delete retention.ms"))
	equal(t, "subtracted", c.overrides("t"), "cleanup.policy=delete")
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("no key")), 0, 0)
}

func TestCreationDescribesTheTopic(t *testing.T) {
	c := start(t, 3)
	type config = kmsg.CreateTopicsRequestTopicConfig
	topics := call[*kmsg.CreateTopicsResponse](c.conn, &kmsg.CreateTopicsRequest{Version: 7,
		Topics: []kmsg.CreateTopicsRequestTopic{
			{Topic: "u", NumPartitions: -1, ReplicationFactor: 2, Configs: []config{
				{Name: "cleanup.policy", Value: new("x")}, {Name: "cleanup.policy", Value: new("compact")}}},
			{Topic: "four", NumPartitions: 1, ReplicationFactor: 4},
			{Topic: "null", NumPartitions: 1, ReplicationFactor: 1, Configs: []config{{Name: "segment.ms"}}},
			{Topic: "twice", NumPartitions: 1, ReplicationFactor: 1}, {Topic: "twice"},
		}}).Topics
	var got []string
	for _, out := range topics {
		got = append(got, fmt.Sprint(out.ErrorCode, out.NumPartitions, out.ReplicationFactor, len(out.Configs)))
	}
	equal(t, "codes and counts", strings.Join(got, ", "), "0 1 3 37, 38 -1 -1 0, 40 -1 -1 0, 42 -1 -1 0")
	equal(t, "the last value", *topics[0].Configs[0].Value, "compact")

	answered := 0
	for _, b := range c.metadata().Brokers {
		out := c.describeConfigs(kmsg.ConfigResourceTypeBroker, fmt.Sprint(b.NodeID), "default.replication.factor")
		if out.ErrorCode == 0 {
			answered++
			equal(t, "what Debezium reads", *out.Configs[0].Value, "3")
		}
	}
	equal(t, "brokers that one node describes", answered, 1)
}
