package kafka

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// Tapedeck closes a segment at these limits, or earlier.
const (
	segmentBytes  = 64 << 20
	segmentMillis = int64(time.Hour / time.Millisecond)
)

// streamsSegmentBytes is the segment.bytes of every repartition topic that Kafka Streams creates. It is
// accepted as advisory: segments keep the node's size, so deleted records free their disk space later.
const streamsSegmentBytes = 50 << 20

// Config holds the settings that keys map to. As in a request, a zero field is unset.
type Config struct {
	model.TopicSettings
	Cleanup model.Cleanup
}

// ConfigKey is a topic configuration key that Tapedeck applies, or whose demand it already meets.
type ConfigKey struct {
	Name string
	// Get returns the value in effect.
	Get func(Config) string
	// set changes the settings, or returns false for a value that Tapedeck cannot honor.
	set     func(s *Config, value string) bool
	allowed string // for the error message
	Default string // empty: the key changes no setting
}

// ConfigKeys lists the keys by name.
func ConfigKeys() []ConfigKey { return slices.Clone(configKeys) }

// configKeys is built once, because one request can set thousands of keys.
var configKeys = newConfigKeys()

func newConfigKeys() []ConfigKey {
	quorum := func(s Config) int64 { return int64(s.Replicas/2 + 1) }
	return []ConfigKey{
		{Name: "cleanup.policy", Default: "delete", allowed: "delete, compact or compact,delete", set: setPolicy,
			Get: func(s Config) string { return s.Cleanup.Policy.String() }},
		fixed("compression.type", "producer"),
		number("delete.retention.ms", strconv.FormatInt(model.DefaultTombstoneRetention.Milliseconds(), 10), "at least 0",
			func(s Config) int64 { return saturatedMillis(s.Cleanup.Tombstones()) },
			func(s *Config, n int64) bool {
				s.Cleanup.TombstoneRetention = saturatedDuration(max(n, 1))
				return n >= 0
			}),
		atLeast("flush.messages", 1),
		atLeast("flush.ms", 0),
		number("local.retention.ms", "-2", "milliseconds; once it is set, it cannot be removed",
			func(s Config) int64 { return cmp.Or(retentionMillis(s.LocalRetentionTime), -2) },
			func(s *Config, n int64) bool {
				return n == -2 && s.LocalRetentionTime == 0 || setRetention(&s.LocalRetentionTime, n)
			}),
		number("max.compaction.lag.ms", strconv.FormatInt(math.MaxInt64, 10), "at least 1000",
			func(s Config) int64 { return saturatedMillis(cmp.Or(max(s.Cleanup.MaxLag, 0), math.MaxInt64)) },
			func(s *Config, n int64) bool {
				if s.Cleanup.MaxLag = saturatedDuration(n); s.Cleanup.MaxLag == math.MaxInt64 {
					s.Cleanup.MaxLag = model.NoLag
				}
				return n >= 1000
			}),
		number("max.message.bytes", strconv.Itoa(model.MaxMessageBytes), "1024 to 10485760",
			func(s Config) int64 { return int64(cmp.Or(s.MaxMessageBytes, model.MaxMessageBytes)) },
			func(s *Config, n int64) bool {
				s.MaxMessageBytes = uint32(n)
				return n >= 1<<10 && n <= model.MaxLargeMessageBytes
			}),
		fixed("message.timestamp.type", "CreateTime"),
		number("min.compaction.lag.ms", "0", "at least 0",
			func(s Config) int64 { return saturatedMillis(max(s.Cleanup.MinLag, 0)) },
			func(s *Config, n int64) bool {
				s.Cleanup.MinLag = cmp.Or(saturatedDuration(n), model.NoLag)
				return n >= 0
			}),
		number("min.insync.replicas", "", "at most a majority of the replicas", quorum,
			func(s *Config, n int64) bool { return n >= 1 && n <= quorum(*s) }),
		number("retention.bytes", "-1", "-1 or a positive number",
			func(s Config) int64 { return cmp.Or(int64(s.RetentionBytes), -1) },
			func(s *Config, n int64) bool {
				s.RetentionBytes = uint64(n) // -1 becomes the value that lifts the limit
				return n == -1 || n > 0
			}),
		number("retention.ms", strconv.FormatInt(model.DefaultRetention.Milliseconds(), 10), "-1 or at least 1000",
			func(s Config) int64 {
				return retentionMillis(cmp.Or(s.RetentionTime, model.DefaultRetention))
			},
			func(s *Config, n int64) bool { return setRetention(&s.RetentionTime, n) }),
		number("segment.bytes", "", "at least "+strconv.Itoa(streamsSegmentBytes),
			func(Config) int64 { return segmentBytes },
			func(_ *Config, n int64) bool { return n >= streamsSegmentBytes }),
		atLeast("segment.ms", segmentMillis),
		fixed("unclean.leader.election.enable", "false"),
	}
}

func fixed(name, value string) ConfigKey {
	return ConfigKey{Name: name, allowed: value, Get: func(Config) string { return value },
		set: func(_ *Config, asked string) bool { return strings.EqualFold(asked, value) }}
}

func atLeast(name string, least int64) ConfigKey {
	return number(name, "", "at least "+strconv.FormatInt(least, 10), func(Config) int64 { return least },
		func(_ *Config, n int64) bool { return n >= least })
}

func number(name, byDefault, allowed string, get func(Config) int64,
	set func(*Config, int64) bool) ConfigKey {
	return ConfigKey{Name: name, Default: byDefault, allowed: allowed,
		Get: func(s Config) string { return strconv.FormatInt(get(s), 10) },
		set: func(s *Config, value string) bool {
			n, err := strconv.ParseInt(value, 10, 64)
			return err == nil && set(s, n)
		}}
}

// setPolicy takes a list in any order.
func setPolicy(s *Config, list string) bool {
	s.Cleanup.Policy = 0
	for item := range strings.SplitSeq(strings.ToLower(list), ",") {
		switch strings.TrimSpace(item) {
		case "delete":
			s.Cleanup.Policy |= model.CleanupDelete
		case "compact":
			s.Cleanup.Policy |= model.CleanupCompact
		default:
			return false
		}
	}
	return true
}

// saturatedDuration and saturatedMillis map Kafka's largest value to the largest duration and back.
func saturatedDuration(millis int64) time.Duration {
	if millis > math.MaxInt64/millisecond {
		return math.MaxInt64
	}
	return time.Duration(millis) * time.Millisecond
}

func saturatedMillis(d time.Duration) int64 {
	if d == math.MaxInt64 {
		return math.MaxInt64
	}
	return d.Milliseconds()
}

// CleanupChange returns the settings in asked that differ from the current ones. A request that only
// restates defaults therefore works at cluster version 2.
func CleanupChange(current, asked model.Cleanup) (model.Cleanup, *Error) {
	if _, err := current.Patch(asked); err != nil {
		return asked, Errorf(InvalidConfig, "max.compaction.lag.ms must be at least min.compaction.lag.ms")
	}
	return model.Cleanup{
		Policy:             changed(asked.Policy, cmp.Or(current.Policy, model.CleanupDelete)),
		TombstoneRetention: changed(asked.TombstoneRetention, current.Tombstones()),
		MinLag:             changed(asked.MinLag, cmp.Or(current.MinLag, model.NoLag)),
		MaxLag:             changed(asked.MaxLag, cmp.Or(current.MaxLag, model.NoLag)),
	}, nil
}

func changed[T comparable](asked, current T) (zero T) {
	if asked == current {
		return zero
	}
	return asked
}

func retentionMillis(d time.Duration) int64 {
	if d == model.RetentionForever {
		return -1
	}
	return d.Milliseconds()
}

func setRetention(d *time.Duration, millis int64) bool {
	switch {
	case millis == -1 || millis > math.MaxInt64/millisecond:
		*d = model.RetentionForever
	case millis >= 1000:
		*d = time.Duration(millis) * time.Millisecond
	default:
		return false
	}
	return true
}

// SetConfig applies one key to a topic's settings. A nil value restores the default.
func SetConfig(s *Config, name string, value *string) *Error {
	for _, key := range configKeys {
		if key.Name != name {
			continue
		}
		if value == nil && key.Default == "" {
			return nil
		}
		if asked := strings.TrimSpace(*cmp.Or(value, &key.Default)); !key.set(s, asked) {
			return Errorf(InvalidConfig, "%s=%.100s is not supported; use %s", name, asked, key.allowed)
		}
		return nil
	}
	return Errorf(InvalidConfig, "the topic configuration %.100q is not supported", name)
}
