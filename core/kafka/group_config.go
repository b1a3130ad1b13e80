package kafka

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// GroupSource marks a value that was set for a group.
const GroupSource ConfigSource = 8

// The keys of a group's configuration that have an effect.
const (
	consumerHeartbeatKey = "consumer.heartbeat.interval.ms"
	consumerSessionKey   = "consumer.session.timeout.ms"
	copyRecordKey        = "errors.deadletterqueue.copy.record.enable"
	deadLetterKey        = "errors.deadletterqueue.topic.name"
	offsetResetKey       = "share.auto.offset.reset"
	deliveryLimitKey     = "share.delivery.count.limit"
	shareHeartbeatKey    = "share.heartbeat.interval.ms"
	recordLocksKey       = "share.partition.max.record.locks"
	lockDurationKey      = "share.record.lock.duration.ms"
	renewKey             = "share.renew.acknowledge.enable"
	shareSessionKey      = "share.session.timeout.ms"
)

const (
	assignmentDoc = noEffect + "which assigns partitions at once."
	overriddenDoc = " A later change of the subscription takes precedence."
)

var (
	heartbeatMillis = integer(intType, 100, 60_000)
	sessionMillis   = integer(intType, 1000, 1_800_000)
)

// groupKeys is sorted by name. It has only the columns that describe a key.
var groupKeys = []configKey{
	{name: "consumer.assignment.interval.ms", syntax: intFrom(0), byDefault: "1000", doc: assignmentDoc},
	{name: consumerHeartbeatKey, syntax: heartbeatMillis, byDefault: "5000",
		doc: "The time between the heartbeats of a member with group.protocol=consumer."},
	{name: consumerSessionKey, syntax: sessionMillis, byDefault: "45000",
		doc: "The time after which a silent member with group.protocol=consumer is removed."},
	{name: copyRecordKey, syntax: boolean, byDefault: "true", doc: "Dead letters always have the whole record."},
	{name: deadLetterKey, syntax: anyText,
		doc: "The dead-letter topic of the group's subscriptions. Without one, records are dropped." + overriddenDoc},
	{name: "share.assignment.interval.ms", syntax: intFrom(0), byDefault: "1000", doc: assignmentDoc},
	{name: offsetResetKey, syntax: offsetReset, byDefault: "latest",
		doc: "Where a subscription starts that the group creates."},
	{name: deliveryLimitKey, syntax: integer(intType, 2, 10), byDefault: "5",
		doc: "The delivery attempts of the group's subscriptions." + overriddenDoc},
	{name: shareHeartbeatKey, syntax: heartbeatMillis, byDefault: "5000",
		doc: "The time between the heartbeats of a share consumer."},
	{name: "share.isolation.level", syntax: oneOf("read_committed", "read_uncommitted"), byDefault: "read_uncommitted",
		doc: noEffect + "which has no transactions."},
	{name: recordLocksKey, syntax: integer(intType, 100, 10_000), byDefault: "10000",
		doc: "The records of a partition that can be acquired or await redelivery at a time."},
	{name: lockDurationKey, syntax: integer(intType, 1000, 600_000), byDefault: "30000",
		doc: "The ack deadline of the group's subscriptions." + overriddenDoc},
	{name: renewKey, syntax: boolean, byDefault: "true", doc: "Whether consumers may renew their locks."},
	{name: shareSessionKey, syntax: sessionMillis, byDefault: "45000",
		doc: "The time after which a silent share consumer is removed."},
}

const byDuration = "by_duration:"

var offsetReset = syntax{stringType, "earliest, latest, or by_duration: and a duration such as PT1H",
	func(text string) (string, bool) {
		duration, hasDuration := strings.CutPrefix(text, byDuration)
		_, isValid := parseISODuration(duration)
		return text, text == "earliest" || text == "latest" || (hasDuration && isValid)
	}}

// isoDuration is what Java's Duration.parse accepts, without negative numbers.
var isoDuration = regexp.MustCompile(`(?i)^\+?P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:[.,]\d{0,9})?)S)?)?$`)

func parseISODuration(text string) (total time.Duration, ok bool) {
	parts := isoDuration.FindStringSubmatch(text)
	if parts == nil || strings.ContainsAny(text[len(text)-1:], "PpTt") {
		return 0, false
	}
	for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second} {
		n, _ := strconv.ParseFloat(strings.Replace(parts[i+1], ",", ".", 1), 64) // 0 if the part is missing
		total += time.Duration(min(n*float64(unit), math.MaxInt64/8))
	}
	return total, true
}

func findGroupKey(name string) *configKey {
	if i := slices.IndexFunc(groupKeys, func(k configKey) bool { return k.name == name }); i >= 0 {
		return &groupKeys[i]
	}
	return nil
}

// GroupValues are the stored values of a group's configuration.
type GroupValues model.Labels

func (v GroupValues) get(name string) string {
	if value, isSet := lookup(model.Labels(v), name); isSet {
		return value
	}
	return findGroupKey(name).byDefault
}

func (v GroupValues) millis(name string) time.Duration {
	return time.Duration(numberOf(v.get(name))) * time.Millisecond
}

// Timing returns the heartbeat interval and the session timeout of a share group or a consumer group.
func (v GroupValues) Timing(isShare bool) (heartbeat, session time.Duration) {
	if isShare {
		return v.millis(shareHeartbeatKey), v.millis(shareSessionKey)
	}
	return v.millis(consumerHeartbeatKey), v.millis(consumerSessionKey)
}

// RecordLocks returns the value for call.Scope.Window.
func (v GroupValues) RecordLocks() uint32 { return uint32(numberOf(v.get(recordLocksKey))) }

// AllowsRenewal reports whether share consumers may renew their locks.
func (v GroupValues) AllowsRenewal() bool { return v.get(renewKey) == "true" }

// Describe returns the configuration, sorted by name.
func (v GroupValues) Describe() (entries []ConfigEntry) {
	for _, k := range groupKeys {
		entry := ConfigEntry{Name: k.name, Value: v.get(k.name), Source: DefaultSource, Type: k.kind, Doc: k.doc,
			Default: k.byDefault}
		if _, isSet := lookup(model.Labels(v), k.name); isSet {
			entry.Source = GroupSource
		}
		entries = append(entries, entry)
	}
	return entries
}

func (v GroupValues) shareSettings() model.ShareSettings {
	s := model.ShareSettings{FromEarliest: v.get(offsetResetKey) == "earliest", DeadLetterTopic: v.get(deadLetterKey)}
	if text, hasDuration := strings.CutPrefix(v.get(offsetResetKey), byDuration); hasDuration {
		age, _ := parseISODuration(text)
		s.StartAge = max(1, age)
	}
	if _, isSet := lookup(model.Labels(v), lockDurationKey); isSet {
		s.AckDeadline = v.millis(lockDurationKey)
	}
	if _, isSet := lookup(model.Labels(v), deliveryLimitKey); isSet {
		s.MaxAttempts = uint32(numberOf(v.get(deliveryLimitKey)))
	}
	return s
}

// PlanGroupConfig returns the command for changes that name each key once. With replaces, it deletes the other keys.
func PlanGroupConfig(current *call.GroupConfigResult, changes []ConfigChange, replaces bool,
) (*call.ConfigureGroup, *Error) {
	old := current.Config.Values
	var set model.Labels
	var remove []string
	for _, l := range old {
		if replaces {
			remove = append(remove, l.Key)
		}
	}
	for _, c := range changes {
		if c.Op == DeleteConfig {
			// Deleting a key that is not set must not undo an operator's change of a subscription.
			if _, isSet := lookup(old, c.Name); isSet {
				remove = append(remove, c.Name)
			}
			continue
		}
		value, err := parseGroupValue(c)
		if err != nil {
			return nil, err
		}
		set = append(set, model.Label{Key: c.Name, Value: value})
	}
	values := GroupValues(old.Patch(set, remove))
	for _, isShare := range []bool{false, true} {
		if heartbeat, session := values.Timing(isShare); heartbeat >= session {
			return nil, Errorf(InvalidConfig, "the session timeout of %v must exceed the heartbeat interval of %v",
				session, heartbeat)
		}
	}
	names := func(key string) bool {
		_, isSet := lookup(set, key)
		return isSet || slices.Contains(remove, key)
	}
	config := model.GroupConfig{Name: current.Config.Name, Values: model.Labels(values), Share: values.shareSettings()}
	return &call.ConfigureGroup{
		Config:              config,
		Based:               current.MapVersion,
		SetsAckDeadline:     names(lockDurationKey),
		SetsMaxAttempts:     names(deliveryLimitKey),
		SetsDeadLetterTopic: names(deadLetterKey),
	}, nil
}

func parseGroupValue(c ConfigChange) (string, *Error) {
	key := findGroupKey(c.Name)
	switch {
	case c.Op < SetConfig || c.Op > SubtractConfig:
		return "", Errorf(InvalidRequest, "operation %d on %.100q is unknown", c.Op, c.Name)
	case key == nil && strings.HasPrefix(c.Name, "streams."):
		return "", Errorf(InvalidConfig, "%.100q is for streams groups, which Tapedeck does not support", c.Name)
	case key == nil:
		return "", Errorf(InvalidConfig, "the group configuration %.100q is unknown", c.Name)
	case c.Op != SetConfig:
		return "", Errorf(InvalidConfig, "%s is not a list, so it can only be set or deleted", key.name)
	case len(c.Value) > model.MaxLabelValueBytes:
		return "", key.tooLong()
	}
	value, isValid := key.parse(trim(c.Value))
	switch {
	case !isValid:
		return "", Errorf(InvalidConfig, "%s=%.100s is invalid; use %s", key.name, c.Value, key.expected)
	case key.name == copyRecordKey && value == "false":
		return "", Errorf(InvalidConfig, "%s=false is not supported: dead letters always have the whole record", key.name)
	case key.name == deadLetterKey && value != "":
		if err := model.ValidateTopicName(key.name, value); err != nil {
			return "", Errorf(InvalidConfig, "%s", err.Message)
		}
	}
	return value, nil
}
