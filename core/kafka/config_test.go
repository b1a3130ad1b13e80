package kafka

import (
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

// plan takes the keys to set as "key=value;key=value", for a topic with three replicas.
func plan(t model.Topic, configs string) (*ConfigPlan, *Error) {
	var changes []ConfigChange
	for config := range strings.SplitSeq(configs, ";") {
		name, value, _ := strings.Cut(config, "=")
		changes = append(changes, ConfigChange{Name: name, Value: value})
	}
	t.Settings.Replicas = 3
	return PlanConfig(&t, changes)
}

func TestEveryKeyAcceptsItsDefault(t *testing.T) {
	if !slices.IsSortedFunc(configKeys, func(a, b configKey) int { return strings.Compare(a.name, b.name) }) {
		t.Fatal("the keys are not sorted")
	}
	for _, e := range DescribeConfig(&model.Topic{Settings: model.TopicSettings{Replicas: 3}}) {
		if e.Source != DefaultSource || strings.HasPrefix(e.Doc, noEffect) != (findKey(e.Name).set == nil) {
			t.Errorf("a new topic has %+v", e)
		}
		if _, err := plan(model.Topic{}, e.Name+"="+e.Value); err != nil {
			t.Error(err)
		}
	}
}

func TestValuesReadBackAsInKafka(t *testing.T) {
	for config, want := range map[string]string{
		"retention.ms= +05000 ": "5000", "retention.ms=0": "0", "retention.ms=" + maxLong: maxLong,
		"retention.bytes=-5": "-5", "retention.bytes=0": "0", "delete.retention.ms=0": "0",
		"max.compaction.lag.ms=1": "1", "local.retention.ms=-2": "-2", "min.insync.replicas=1": "1",
		"cleanup.policy=delete , compact,delete": "delete,compact", "preallocate=TRUE": "true",
		"min.cleanable.dirty.ratio=1e-4": "1.0E-4", "min.cleanable.dirty.ratio=1": "1.0",
		"min.cleanable.dirty.ratio=.5f": "0.5", "message.format.version=2.8-IV1": "2.8-IV1",
		"leader.replication.throttled.replicas=0:1, 1:2": "0:1,1:2",
	} {
		p, err := plan(model.Topic{}, config)
		if err != nil {
			t.Fatal(err)
		}
		set := slices.DeleteFunc(p.Result, func(e ConfigEntry) bool { return e.Source != TopicSource })
		if len(set) != 1 || set[0].Value != want {
			t.Errorf("%s reads back as %+v", config, set)
		}
	}
}

func TestRefusalsNameTheKey(t *testing.T) {
	for _, configs := range []string{"x=1", "retention.ms=", "retention.ms=-2", "cleanup.policy=Compact",
		"cleanup.policy=", "cleanup.policy=compact,", "compression.gzip.level=0", "segment.bytes=2147483648",
		"min.cleanable.dirty.ratio=", "min.cleanable.dirty.ratio=1.1", "leader.replication.throttled.replicas=*,0:1",
		"message.format.version=\xff", "message.format.version=" + strings.Repeat("1", 1025),
		"min.insync.replicas=3", "max.message.bytes=1023", "max.message.bytes=10485761", "local.retention.ms=-1",
		"message.timestamp.type=Now", "message.timestamp.after.max.ms=1", "max.decompressed.message.bytes=9",
		"unclean.leader.election.enable=true", "max.compaction.lag.ms=4;min.compaction.lag.ms=5",
	} {
		name, _, _ := strings.Cut(configs, "=")
		_, err := plan(model.Topic{}, configs)
		if err == nil || err.Code != InvalidConfig || !strings.Contains(err.Message, name) {
			t.Errorf("%.50s: got %v", configs, err)
		}
	}
	limited := model.Topic{KafkaConfig: model.Labels{{Key: "max.decompressed.message.bytes", Value: "2000000"}}}
	if _, err := plan(limited, "max.message.bytes=3000000"); err == nil {
		t.Error("a change broke the value of another key")
	}
}
