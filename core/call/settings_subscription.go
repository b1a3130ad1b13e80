package call

import (
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/filter"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// The code in settings*.go declares each setting of topics and subscriptions once.
//
// From a setting's row follow its validation, its update, its comparison when a creation is repeated,
// its encoding in calls and in the catalog, and its cluster version gate.
//
// The metadata group uses the rows in Apply, so a released row never changes: replicas of two releases
// would diverge. To accept new values of a released setting, see featureOf in core/meta.

type subscriptionSetting[V comparable] = setting[model.SubscriptionSettings, V]

// These bound the settings, and the leases and delays that a consumer asks for.
const (
	MinTimeout, MaxTimeout = time.Second, 10 * time.Minute
	MaxBackoff             = time.Hour
)

const (
	minBackoff          = time.Millisecond
	maxAttempts         = 1000
	maxInFlight         = 1_000_000
	maxStuckAfter       = 7 * 24 * time.Hour
	maxBacklogWait      = 365 * 24 * time.Hour
	maxContentTypeBytes = 255
)

// SubscriptionSettings has a row for every field of model.SubscriptionSettings except Mode and KeyOrdered, which
// never change, and Push, whose parts depend on each other.
var SubscriptionSettings = SettingsTable[model.SubscriptionSettings]{[]settingsRow[model.SubscriptionSettings]{
	subscriptionSetting[time.Duration]{name: "ack_deadline",
		check: between(MinTimeout, MaxTimeout), byDefault: model.DefaultAckDeadline,
		field: func(s *model.SubscriptionSettings) *time.Duration { return &s.AckDeadline }},
	subscriptionSetting[time.Duration]{name: "session_timeout",
		check: between(MinTimeout, MaxTimeout), byDefault: model.DefaultSessionTimeout,
		field: func(s *model.SubscriptionSettings) *time.Duration { return &s.SessionTimeout }},
	subscriptionSetting[uint32]{name: "max_delivery_attempts", check: atMost(maxAttempts), reset: model.Unlimited,
		field: func(s *model.SubscriptionSettings) *uint32 { return &s.MaxAttempts }},
	subscriptionSetting[string]{name: "dead_letter_topic", check: model.ValidateTopicName,
		field: func(s *model.SubscriptionSettings) *string { return &s.DeadLetterTopic }},
	subscriptionSetting[time.Duration]{name: "min_backoff", check: between(minBackoff, MaxBackoff),
		field: func(s *model.SubscriptionSettings) *time.Duration { return &s.MinBackoff }},
	subscriptionSetting[time.Duration]{name: "max_backoff", check: between(minBackoff, MaxBackoff),
		field: func(s *model.SubscriptionSettings) *time.Duration { return &s.MaxBackoff }},
	subscriptionSetting[uint32]{name: "max_in_flight_per_member", check: atMost(maxInFlight), reset: model.Unlimited,
		field: func(s *model.SubscriptionSettings) *uint32 { return &s.MaxInFlightMember }},
	subscriptionSetting[uint32]{name: "max_in_flight", check: atMost(maxInFlight), reset: model.Unlimited,
		field: func(s *model.SubscriptionSettings) *uint32 { return &s.MaxInFlight }},
	subscriptionSetting[string]{name: "filter", check: checkFilter, verb: "%q",
		field: func(s *model.SubscriptionSettings) *string { return &s.Filter }},
	subscriptionSetting[time.Duration]{name: "expire_when_unused_in",
		check: between(MinTimeout, model.NeverExpires), reset: model.NeverExpires,
		field: func(s *model.SubscriptionSettings) *time.Duration { return &s.ExpireWhenUnusedIn }},
	subscriptionSetting[model.Toggle]{name: "circuit_breaker", check: checkToggle, reset: model.Off, optional: true,
		tag: firstSettingTag, since: compat.V6, code: wire.Uint[model.Toggle],
		field: func(s *model.SubscriptionSettings) *model.Toggle { return &s.CircuitBreaker }},
	subscriptionSetting[time.Duration]{name: "stuck_after", check: between(MinTimeout, maxStuckAfter), optional: true,
		tag: firstSettingTag + 1, since: compat.V6, code: (*wire.Codec).Duration,
		field: func(s *model.SubscriptionSettings) *time.Duration { return &s.StuckAfter }},
	subscriptionSetting[model.Toggle]{name: "exactly_once_delivery", check: checkToggle, reset: model.Off, optional: true,
		tag: firstSettingTag + 2, since: compat.V6, code: wire.Uint[model.Toggle],
		field: func(s *model.SubscriptionSettings) *model.Toggle { return &s.ExactlyOnce }},
	subscriptionSetting[string]{name: "share_group", check: model.ValidateGroupName, verb: "%q", optional: true,
		tag: firstSettingTag + 3, since: compat.V6, code: wire.String[string],
		field: func(s *model.SubscriptionSettings) *string { return &s.ShareGroup }},
	subscriptionSetting[model.Toggle]{name: "created_by_share_group", check: checkToggle, optional: true,
		tag: firstSettingTag + 4, since: compat.V6, code: wire.Uint[model.Toggle],
		field: func(s *model.SubscriptionSettings) *model.Toggle { return &s.Automatic }},
	subscriptionSetting[string]{name: "pubsub_name", check: checkPubSubName, verb: "%q", reset: model.NoName,
		optional: true, tag: firstSettingTag + 5, since: compat.V7, code: wire.String[string],
		field: func(s *model.SubscriptionSettings) *string { return &s.PubSubName }},
	subscriptionSetting[string]{name: "declared_share_group", check: model.ValidateGroupName, verb: "%q",
		reset: model.NoName, optional: true, tag: firstSettingTag + 6, since: compat.V7, code: wire.String[string],
		field: func(s *model.SubscriptionSettings) *string { return &s.DeclaredGroup }},
	subscriptionSetting[time.Duration]{name: "max_backlog_wait", check: between(MinTimeout, maxBacklogWait),
		reset: model.NeverExpires, optional: true, tag: firstSettingTag + 7, since: compat.V7, code: (*wire.Codec).Duration,
		field: func(s *model.SubscriptionSettings) *time.Duration { return &s.MaxBacklogWait }},
	subscriptionSetting[string]{name: "push.content_type", check: checkContentType, verb: "%q",
		reset: model.NoName, optional: true, tag: firstSettingTag + 8, since: compat.V8, code: wire.String[string],
		field: func(s *model.SubscriptionSettings) *string { return &s.PushContentType }},
}}

func checkPubSubName(name, value string) *model.Error {
	_, _, err := model.ParsePubSubName(name, value, "subscriptions")
	return err
}

// checkContentType accepts what an HTTP header can carry, if it has the form type/subtype.
func checkContentType(name, value string) *model.Error {
	mediaType, _, _ := strings.Cut(value, ";")
	kind, subtype, _ := strings.Cut(strings.TrimRight(mediaType, " "), "/")
	isMediaType := kind != "" && subtype != "" && !strings.ContainsAny(kind+subtype, ` /:,"*`)
	isPrintable := !strings.ContainsFunc(value, func(c rune) bool { return c < ' ' || c > '~' })
	if !isMediaType || !isPrintable || len(value) > maxContentTypeBytes {
		return model.Invalid(name, "%.64q is not a media type such as application/json, of at most %d ASCII characters",
			value, maxContentTypeBytes)
	}
	return nil
}

func checkToggle(name string, t model.Toggle) *model.Error {
	if t != model.On {
		return model.Invalid(name, "is %d; use on or off", uint8(t))
	}
	return nil
}

func between(least, most time.Duration) func(string, time.Duration) *model.Error {
	return func(name string, d time.Duration) *model.Error {
		if d < least || d > most {
			return model.Invalid(name, "%v is outside the range %v to %v; omit it for the default", d, least, most)
		}
		return nil
	}
}

func atMost(most uint32) func(string, uint32) *model.Error {
	return func(name string, n uint32) *model.Error {
		if n > most {
			return model.Invalid(name, "%d exceeds the maximum of %d", n, most)
		}
		return nil
	}
}

func checkFilter(name, expression string) *model.Error {
	if _, err := filter.Parse(expression); err != nil {
		return model.Invalid(name, "%v", err)
	}
	return nil
}
