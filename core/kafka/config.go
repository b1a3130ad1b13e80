package kafka

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
)

// ConfigSource says where a value comes from, with its number in DescribeConfigs.
type ConfigSource int8

// Sources.
const (
	TopicSource   ConfigSource = 1
	FlagSource    ConfigSource = 4
	DefaultSource ConfigSource = 5
)

// ConfigEntry describes one key of a topic or broker.
type ConfigEntry struct {
	Name, Value string
	Source      ConfigSource
	Type        ConfigType
	Doc         string
	// Synonym is the broker key that holds Default in Kafka. It is empty if there is none.
	Synonym, Default string
}

func settingsOf(t *model.Topic) topicSettings { return topicSettings{t.Settings, t.Cleanup} }

// DescribeConfig returns a topic's configuration, sorted by name.
func DescribeConfig(t *model.Topic) []ConfigEntry {
	entries := make([]ConfigEntry, 0, len(configKeys))
	for i := range configKeys {
		if entry := configKeys[i].describe(t); entry.Source == TopicSource || !configKeys[i].unlisted {
			entries = append(entries, entry)
		}
	}
	return entries
}

// describe prefers the text that a client has set. The native API changes settings without that text, so it
// counts only while it still means the value in effect.
func (k *configKey) describe(t *model.Topic) ConfigEntry {
	s := settingsOf(t)
	entry := ConfigEntry{Name: k.name, Value: k.byDefault, Source: DefaultSource, Type: k.kind, Doc: k.doc,
		Synonym: k.synonym, Default: k.byDefault}
	if k.get != nil {
		entry.Value = k.get(s)
		entry.Default = cmp.Or(k.byDefault, entry.Value)
	}
	stored, isStored := lookup(t.KafkaConfig, k.name)
	if isStored && k.holds(s, stored) {
		entry.Value = stored
	}
	if isStored || entry.Value != entry.Default {
		entry.Source = TopicSource
	}
	return entry
}

// holds reports whether a topic with these settings behaves as the value demands.
func (k *configKey) holds(s topicSettings, value string) bool {
	if k.supports != nil && !k.supports(s, value) {
		return false
	}
	if k.set == nil {
		return true
	}
	changed := s
	k.set(&changed, value)
	return k.get(changed) == k.get(s)
}

func lookup(config model.Labels, name string) (value string, found bool) {
	i := slices.IndexFunc(config, func(l model.Label) bool { return l.Key == name })
	if i < 0 {
		return "", false
	}
	return config[i].Value, true
}

// UnusedConfig returns the keys that are set on a topic and have no effect.
func UnusedConfig(t *model.Topic) model.Labels {
	return slices.DeleteFunc(slices.Clone(t.KafkaConfig), func(l model.Label) bool {
		key := findKey(l.Key)
		return key != nil && key.set != nil
	})
}

// BrokerConfig holds the facts from which a broker's configuration follows.
type BrokerConfig struct {
	ID               int32
	Rack             string
	AutoCreateTopics bool
	DefaultReplicas  uint32
}

// Describe returns the broker keys that have a true value in Tapedeck, sorted by name.
func (b BrokerConfig) Describe() []ConfigEntry {
	constant := func(name string, kind ConfigType, value, doc string) ConfigEntry {
		return ConfigEntry{Name: name, Value: value, Source: DefaultSource, Type: kind, Doc: doc,
			Synonym: name, Default: value}
	}
	ofNode := func(name string, kind ConfigType, value, doc string) ConfigEntry {
		return ConfigEntry{Name: name, Value: value, Source: FlagSource, Type: kind, Doc: doc}
	}
	autoCreate := "false"
	if b.AutoCreateTopics {
		autoCreate = "true"
	}
	const idDoc, retentionDoc = "The number that the cluster gave this node.", "The retention time of a new topic."
	entries := []ConfigEntry{
		ofNode("auto.create.topics.enable", booleanType, autoCreate, "The flag --kafka-auto-create-topics."),
		ofNode("broker.id", intType, decimal(int64(b.ID)), idDoc),
		ofNode("node.id", intType, decimal(int64(b.ID)), idDoc),
		constant("default.replication.factor", intType, decimal(int64(b.DefaultReplicas)),
			"The replication factor of a new topic: 3 if the cluster has enough nodes."),
		constant("delete.topic.enable", booleanType, "true", "Topics can always be deleted."),
		constant("group.coordinator.rebalance.protocols", listType, "classic,consumer", "The protocols of consumer groups."),
		constant("log.retention.hours", intType, decimal(int64(model.DefaultRetention.Hours())), retentionDoc),
		constant("log.retention.ms", longType, millisText(model.DefaultRetention), retentionDoc),
		constant("num.partitions", intType, decimal(model.DefaultPartitions), "The partition count of a new topic."),
	}
	if b.Rack != "" {
		entries = append(entries, ofNode("broker.rack", stringType, b.Rack, "The flag --rack."))
	}
	newTopic := &model.Topic{Settings: model.TopicSettings{Replicas: b.DefaultReplicas}}
	for i := range configKeys {
		key := &configKeys[i]
		describesBehavior := key.set != nil || key.supports != nil
		if describesBehavior && key.synonym != "" {
			entries = append(entries, constant(key.synonym, key.kind, key.describe(newTopic).Value, key.doc))
		}
	}
	slices.SortFunc(entries, func(a, b ConfigEntry) int { return strings.Compare(a.Name, b.Name) })
	return entries
}
