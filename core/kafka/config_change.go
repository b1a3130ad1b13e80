package kafka

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// ConfigOp is an operation on a key, with its number in IncrementalAlterConfigs.
type ConfigOp int8

// Operations.
const (
	SetConfig ConfigOp = iota
	DeleteConfig
	AppendConfig
	SubtractConfig
)

// ConfigChange changes one key.
type ConfigChange struct {
	Name  string
	Op    ConfigOp
	Value string
}

// DeleteOtherKeys extends changes so that they replace a topic's whole configuration.
func DeleteOtherKeys(changes []ConfigChange) []ConfigChange {
	for _, key := range configKeys {
		if !slices.ContainsFunc(changes, func(c ConfigChange) bool { return c.Name == key.name }) {
			changes = append(changes, ConfigChange{Name: key.name, Op: DeleteConfig})
		}
	}
	return changes
}

// CheckConfig returns the error that Kafka has for changes of a topic without configuration.
func CheckConfig(changes []ConfigChange) *Error {
	_, _, err := resolve(&model.Topic{}, changes)
	return err
}

// resolve turns changes, which name each key once, into values to store and keys to remove.
func resolve(t *model.Topic, changes []ConfigChange) (set model.Labels, remove []string, err *Error) {
	for _, c := range changes {
		key := findKey(c.Name)
		switch {
		case c.Op < SetConfig || c.Op > SubtractConfig:
			return nil, nil, Errorf(InvalidRequest, "operation %d on %.100q is unknown", c.Op, c.Name)
		case c.Op == DeleteConfig:
			// MirrorMaker deletes every key that has its default in the source, whichever version that runs.
			if key != nil {
				remove = append(remove, key.name)
			}
			continue
		case key == nil:
			return nil, nil, Errorf(InvalidConfig, "the topic configuration %.100q is unknown", c.Name)
		case c.Op != SetConfig && key.kind != listType:
			return nil, nil, Errorf(InvalidConfig, "%s is not a list, so it can only be set or deleted", key.name)
		case len(c.Value) > model.MaxLabelValueBytes:
			return nil, nil, key.tooLong()
		case c.Op != SetConfig:
			c.Value = editList(key.describe(t).Value, c)
		}
		value, ok := key.parse(trim(c.Value))
		if !ok || !utf8.ValidString(value) {
			return nil, nil, Errorf(InvalidConfig, "%s=%.100s is invalid; use %s", key.name, c.Value, key.expected)
		}
		if len(value) > model.MaxLabelValueBytes {
			return nil, nil, key.tooLong()
		}
		set = append(set, model.Label{Key: key.name, Value: value})
	}
	return set, remove, nil
}

func (k *configKey) tooLong() *Error {
	return Errorf(InvalidConfig, "the value of %s exceeds %d bytes", k.name, model.MaxLabelValueBytes)
}

func editList(list string, c ConfigChange) string {
	items := listItems(list)
	if c.Op == AppendConfig {
		return strings.Join(append(items, c.Value), ",")
	}
	unwanted := listItems(c.Value)
	return strings.Join(slices.DeleteFunc(items, func(item string) bool { return slices.Contains(unwanted, item) }), ",")
}

// ConfigPlan is the request that carries out changes. It names no other setting, so it cannot undo a concurrent
// change of one.
type ConfigPlan struct {
	Settings model.TopicSettings
	Options  call.Options
	// Result is the topic's configuration afterwards.
	Result []ConfigEntry
}

// ChangesNothing reports whether the topic that the plan was made for already has the result.
func (p *ConfigPlan) ChangesNothing(t *model.Topic) bool {
	stored := t.KafkaConfig.Patch(p.Options.KafkaConfig, p.Options.RemoveKafkaConfig)
	return slices.Equal(stored, t.KafkaConfig) && slices.Equal(p.Result, DescribeConfig(t))
}

// PlanConfig returns the plan for changes that name each key once, or an error that names a key. For a creation,
// t has only its replication factor.
func PlanConfig(t *model.Topic, changes []ConfigChange) (*ConfigPlan, *Error) {
	set, remove, err := resolve(t, changes)
	if err != nil {
		return nil, err
	}
	var request topicSettings
	after := settingsOf(t)
	apply := func(key *configKey, value string) {
		if key.set != nil {
			key.set(&request, value)
			key.set(&after, value)
		}
	}
	for _, name := range remove {
		key := findKey(name)
		apply(key, key.byDefault)
	}
	for _, l := range set {
		apply(findKey(l.Key), l.Value)
	}
	if t.Settings.LocalRetentionTime == 0 && request.LocalRetentionTime == model.NoLocalRetention {
		request.LocalRetentionTime = 0 // there is nothing to remove
	}
	if t.Settings.TimestampType == 0 && request.TimestampType == model.CreateTime {
		request.TimestampType = 0 // it is the default already
	}
	if t.Settings.IDWindow == 0 && request.IDWindow == model.DefaultIDWindow {
		request.IDWindow = 0 // likewise
	}

	result := &model.Topic{Settings: after.TopicSettings, Cleanup: after.cleanup,
		KafkaConfig: t.KafkaConfig.Patch(set, remove)}
	if err := cmp.Or(checkSupport(t, result, set), checkCombination(result)); err != nil {
		return nil, err
	}
	options := call.Options{Cleanup: cleanupChange(t.Cleanup, request.cleanup), KafkaConfig: set,
		RemoveKafkaConfig: storedKeys(t, remove)}
	return &ConfigPlan{Settings: request.TopicSettings, Options: options, Result: DescribeConfig(result)}, nil
}

func storedKeys(t *model.Topic, names []string) (stored []string) {
	for _, name := range names {
		if _, found := lookup(t.KafkaConfig, name); found {
			stored = append(stored, name)
		}
	}
	return stored
}

// checkSupport refuses a new value that Tapedeck cannot honor, and a change that breaks an earlier value.
func checkSupport(before, after *model.Topic, set model.Labels) *Error {
	for _, l := range after.KafkaConfig {
		key := findKey(l.Key)
		if key == nil || key.supports == nil || key.supports(settingsOf(after), l.Value) {
			continue
		}
		if slices.Contains(set, l) || key.supports(settingsOf(before), l.Value) {
			return Errorf(InvalidConfig, "%s=%s is not supported; use %s", l.Key, l.Value, key.advice)
		}
	}
	return nil
}

func checkCombination(t *model.Topic) *Error {
	number := func(name string) int64 { return numberOf(findKey(name).describe(t).Value) }
	if number("min.compaction.lag.ms") > number("max.compaction.lag.ms") {
		return Errorf(InvalidConfig, "max.compaction.lag.ms must be at least min.compaction.lag.ms")
	}
	if t.Settings.LocalRetentionTime > retentionTime(settingsOf(t)) {
		return Errorf(InvalidConfig, "local.retention.ms must be at most retention.ms")
	}
	return nil
}

// cleanupChange returns the settings in asked that differ from the current ones, so that a topic gets no
// compaction settings from a request that only restates defaults.
func cleanupChange(current, asked model.Cleanup) model.Cleanup {
	return model.Cleanup{
		Policy:             changed(asked.Policy, cmp.Or(current.Policy, model.CleanupDelete)),
		TombstoneRetention: changed(asked.TombstoneRetention, current.Tombstones()),
		MinLag:             changed(asked.MinLag, cmp.Or(current.MinLag, model.NoLag)),
		MaxLag:             changed(asked.MaxLag, cmp.Or(current.MaxLag, model.NoLag)),
	}
}

func changed[T comparable](asked, current T) (zero T) {
	if asked == current {
		return zero
	}
	return asked
}
