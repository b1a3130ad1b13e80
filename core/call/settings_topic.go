package call

import (
	"math"
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

type topicSetting[V comparable] = setting[model.TopicSettings, V]

// TopicSettings has a row for every field of model.TopicSettings.
var TopicSettings = SettingsTable[model.TopicSettings]{[]settingsRow[model.TopicSettings]{
	topicSetting[uint32]{name: "replicas", check: checkReplicas, byDefault: model.DefaultReplicas,
		field: func(s *model.TopicSettings) *uint32 { return &s.Replicas }},
	topicSetting[time.Duration]{name: "retention_time", check: CheckRetention, byDefault: model.DefaultRetention,
		field: func(s *model.TopicSettings) *time.Duration { return &s.RetentionTime }},
	topicSetting[uint64]{name: "retention_bytes", reset: math.MaxUint64,
		field: func(s *model.TopicSettings) *uint64 { return &s.RetentionBytes }},
	topicSetting[time.Duration]{name: "local_retention_time", check: CheckRetention, reset: model.NoLocalRetention,
		field: func(s *model.TopicSettings) *time.Duration { return &s.LocalRetentionTime }},
	topicSetting[uint32]{name: "max_message_bytes", check: checkMessageBytes, byDefault: model.MaxMessageBytes,
		field: func(s *model.TopicSettings) *uint32 { return &s.MaxMessageBytes }},
	topicSetting[model.TimestampType]{name: "message.timestamp.type", check: checkTimestampType, reset: model.CreateTime,
		tag: firstSettingTag, since: compat.V5, code: wire.Uint[model.TimestampType],
		field: func(s *model.TopicSettings) *model.TimestampType { return &s.TimestampType }},
	topicSetting[time.Duration]{name: "id_window", check: checkIDWindow, reset: model.DefaultIDWindow, optional: true,
		tag: 72, since: compat.V8, code: (*wire.Codec).Duration,
		field: func(s *model.TopicSettings) *time.Duration { return &s.IDWindow }},
}}

func checkIDWindow(name string, d time.Duration) *model.Error {
	if d < model.MinIDWindow || d > model.MaxIDWindow {
		return model.Invalid(name, "%v is outside the range 1s to 24h", d)
	}
	return nil
}

func checkTimestampType(name string, t model.TimestampType) *model.Error {
	if t != model.LogAppendTime {
		return model.Invalid(name, "%d is unknown; use CreateTime or LogAppendTime", uint8(t))
	}
	return nil
}

func checkReplicas(name string, n uint32) *model.Error {
	if n != 1 && n != 3 && n != 5 {
		return model.Invalid(name, "%d is not supported; use 1, 3 or 5", n)
	}
	return nil
}

// CheckRetention checks the minimum of a retention time, or 0. The maximum depends on the cluster
// version; see featureOf in core/meta.
func CheckRetention(name string, d time.Duration) *model.Error {
	const minRetention = time.Second
	if d != 0 && d < minRetention {
		return model.Invalid(name, "%v is below the minimum of %v", d, minRetention)
	}
	return nil
}

func checkMessageBytes(name string, n uint32) *model.Error {
	const minMessageBytes = 1 << 10 // holds the attributes that a dead letter adds
	if n < minMessageBytes || n > model.MaxLargeMessageBytes {
		return model.Invalid(name, "%d is outside the range %d to %d (the size includes key and attributes)",
			n, minMessageBytes, model.MaxLargeMessageBytes)
	}
	return nil
}
