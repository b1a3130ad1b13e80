package kafka

import (
	"cmp"
	"math"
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

// ConfigKey is a topic configuration key that Tapedeck applies, or whose demand it already meets.
type ConfigKey struct {
	Name string
	// Get returns the value in effect.
	Get func(model.TopicSettings) string
	// set changes the settings, or returns false for a value that Tapedeck cannot honor.
	set     func(s *model.TopicSettings, value string) bool
	allowed string // for the error message
	Default string // empty: the key changes no setting
}

// ConfigKeys lists the keys by name.
func ConfigKeys() []ConfigKey {
	quorum := func(s model.TopicSettings) int64 { return int64(s.Replicas/2 + 1) }
	return []ConfigKey{
		fixed("cleanup.policy", "delete"),
		fixed("compression.type", "producer"),
		atLeast("flush.messages", 1),
		atLeast("flush.ms", 0),
		number("local.retention.ms", "-2", "milliseconds; once it is set, it cannot be removed",
			func(s model.TopicSettings) int64 { return cmp.Or(retentionMillis(s.LocalRetentionTime), -2) },
			func(s *model.TopicSettings, n int64) bool {
				return n == -2 && s.LocalRetentionTime == 0 || setRetention(&s.LocalRetentionTime, n)
			}),
		number("max.message.bytes", strconv.Itoa(model.MaxMessageBytes), "1024 to 10485760",
			func(s model.TopicSettings) int64 { return int64(cmp.Or(s.MaxMessageBytes, model.MaxMessageBytes)) },
			func(s *model.TopicSettings, n int64) bool {
				s.MaxMessageBytes = uint32(n)
				return n >= 1<<10 && n <= model.MaxLargeMessageBytes
			}),
		fixed("message.timestamp.type", "CreateTime"),
		number("min.insync.replicas", "", "at most a majority of the replicas", quorum,
			func(s *model.TopicSettings, n int64) bool { return n >= 1 && n <= quorum(*s) }),
		number("retention.bytes", "-1", "-1 or a positive number",
			func(s model.TopicSettings) int64 { return cmp.Or(int64(s.RetentionBytes), -1) },
			func(s *model.TopicSettings, n int64) bool {
				s.RetentionBytes = uint64(n) // -1 becomes the value that lifts the limit
				return n == -1 || n > 0
			}),
		number("retention.ms", strconv.FormatInt(model.DefaultRetention.Milliseconds(), 10), "-1 or at least 1000",
			func(s model.TopicSettings) int64 {
				return retentionMillis(cmp.Or(s.RetentionTime, model.DefaultRetention))
			},
			func(s *model.TopicSettings, n int64) bool { return setRetention(&s.RetentionTime, n) }),
		atLeast("segment.bytes", segmentBytes),
		atLeast("segment.ms", segmentMillis),
		fixed("unclean.leader.election.enable", "false"),
	}
}

func fixed(name, value string) ConfigKey {
	return ConfigKey{Name: name, allowed: value, Get: func(model.TopicSettings) string { return value },
		set: func(_ *model.TopicSettings, asked string) bool { return strings.EqualFold(asked, value) }}
}

func atLeast(name string, least int64) ConfigKey {
	return number(name, "", "at least "+strconv.FormatInt(least, 10), func(model.TopicSettings) int64 { return least },
		func(_ *model.TopicSettings, n int64) bool { return n >= least })
}

func number(name, byDefault, allowed string, get func(model.TopicSettings) int64,
	set func(*model.TopicSettings, int64) bool) ConfigKey {
	return ConfigKey{Name: name, Default: byDefault, allowed: allowed,
		Get: func(s model.TopicSettings) string { return strconv.FormatInt(get(s), 10) },
		set: func(s *model.TopicSettings, value string) bool {
			n, err := strconv.ParseInt(value, 10, 64)
			return err == nil && set(s, n)
		}}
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
func SetConfig(s *model.TopicSettings, name string, value *string) *Error {
	for _, key := range ConfigKeys() {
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
