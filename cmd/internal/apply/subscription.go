package apply

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
)

type subscription struct {
	ref       string      // TOPIC/NAME
	from      model.Start // never StartEventTime; see eventTime
	eventTime bool
	// Push has the default format and concurrency even without a URL. Its secret is known only from a file.
	model.SubscriptionSettings
	signed              bool
	urlFile, secretFile string

	// creator is set if another protocol's client has created the subscription, and would create it again.
	creator string
	// alias and usedBy are the Pub/Sub name and the share group of an existing subscription, whoever has set them.
	alias, usedBy string
	// minRetention extends the topic's retention. Only the Pub/Sub API sets it.
	minRetention time.Duration

	// pushOrigin is the file of a declared subscription, and the stored origins of an existing one's push.
	pushOrigin string

	// These are known only of an existing push subscription.
	id            model.SubscriptionID
	secretDigest  []byte
	pushPrincipal string
}

var subscriptions = kind[subscription]{
	section: "subscriptions",
	noun:    "subscription",
	defaults: subscription{
		from: model.Start{Kind: model.StartEarliest},
		SubscriptionSettings: model.SubscriptionSettings{
			AckDeadline:    model.DefaultAckDeadline,
			SessionTimeout: model.DefaultSessionTimeout,
			Push:           model.Push{Format: model.PushJSON, Concurrency: model.DefaultPushConcurrency},
		},
	},
	fields: []field[subscription]{
		{name: "name", role: required, help: "TOPIC/NAME",
			value:   bind(plainText[string](), func(s *subscription) *string { return &s.ref }),
			effects: harmless[subscription]},
		{name: "from", api: "start", role: immutable,
			help:    "Start position: earliest (default), latest, or a time with a zone.",
			value:   bind(startPosition, func(s *subscription) *model.Start { return &s.from }),
			effects: laterStart},
		{name: "event-time", role: immutable, help: "The time in from is an event time.",
			value:   bind(boolean, func(s *subscription) *bool { return &s.eventTime }),
			effects: harmless[subscription]},
		{name: "mode", role: immutable, help: "Members own partitions (ordered, the default), or compete for messages.",
			value:   bind(deliveryMode, func(s *subscription) *model.Mode { return &s.Mode }),
			effects: harmless[subscription]},
		{name: "key-ordered", role: immutable, help: "In shared mode, deliver each key in order to one member at a time.",
			value:   bind(boolean, func(s *subscription) *bool { return &s.KeyOrdered }),
			effects: harmless[subscription]},
		{name: "filter", help: "Deliver only messages whose attributes match this expression.",
			value:   bind(plainText[string](), func(s *subscription) *string { return &s.Filter }),
			effects: changedFilter},
		{name: "member-limit", api: "max_in_flight_per_member",
			help:    "Maximum unacknowledged messages per member (default: 10000).",
			value:   bind(count(0, maxCount), func(s *subscription) *uint32 { return &s.MaxInFlightMember }),
			effects: harmless[subscription]},
		{name: "limit", api: "max_in_flight", help: "Maximum unacknowledged messages in total (default: 0, no limit).",
			value:   bind(count(0, maxCount), func(s *subscription) *uint32 { return &s.MaxInFlight }),
			effects: harmless[subscription]},
		{name: "ack-deadline", help: "Time before an unacknowledged message is redelivered (default: 30s).",
			value:   bind(positiveDuration, func(s *subscription) *time.Duration { return &s.AckDeadline }),
			effects: earlierDeadLetters(func(s *subscription) time.Duration { return s.AckDeadline })},
		{name: "session-timeout", help: "Time before an unresponsive member is removed (default: 10s).",
			value:   bind(positiveDuration, func(s *subscription) *time.Duration { return &s.SessionTimeout }),
			effects: earlierDeadLetters(func(s *subscription) time.Duration { return s.SessionTimeout })},
		{name: "max-attempts", api: "max_delivery_attempts",
			help:    "Delivery attempts before dead-lettering (default: 0, no limit).",
			value:   bind(count(0, maxCount), func(s *subscription) *uint32 { return &s.MaxAttempts }),
			effects: fewerAttempts},
		{name: "dead-letter-topic", help: "Topic for dead letters.",
			value:   bind(plainText[string](), func(s *subscription) *string { return &s.DeadLetterTopic }),
			effects: changedDeadLetterTopic},
		{name: "min-backoff", help: "Initial redelivery delay after a nack (default: 100ms).",
			value:   bind(positiveDuration, func(s *subscription) *time.Duration { return &s.MinBackoff }),
			effects: earlierDeadLetters((*subscription).minBackoff)},
		{name: "max-backoff", help: "Maximum redelivery delay (default: 1m).",
			value:   bind(positiveDuration, func(s *subscription) *time.Duration { return &s.MaxBackoff }),
			effects: earlierDeadLetters((*subscription).maxBackoff)},
		{name: "expire", api: "expire_when_unused_in",
			help:    "Delete the subscription if unused for this long (default: 0, never).",
			value:   bind(durationOrZero, func(s *subscription) *time.Duration { return &s.ExpireWhenUnusedIn }),
			effects: earlierExpiry},
		{name: "circuit-breaker", help: "Allow only ten dead letters per outage (default: on with max-attempts).",
			value:   bind(toggle, func(s *subscription) *model.Toggle { return &s.CircuitBreaker }),
			effects: switchedBreaker},
		{name: "stuck-after", help: "Time without progress that is an alarm (default: 5m).",
			value:   bind(positiveDuration, func(s *subscription) *time.Duration { return &s.StuckAfter }),
			effects: harmless[subscription]},
		{name: "max-backlog-wait", help: "Time that a message may wait before that is an alarm, as for a nightly job.",
			value:   bind(positiveDuration, func(s *subscription) *time.Duration { return &s.MaxBacklogWait }),
			effects: harmless[subscription]},
		{name: "pubsub-name", help: "Name for Pub/Sub clients: projects/PROJECT/subscriptions/ID.",
			value:   bind(plainText[string](), func(s *subscription) *string { return &s.PubSubName }),
			effects: changedPubSubName},
		{name: "share-group", api: "declared_share_group",
			help:    "Kafka share group that reads the topic through this subscription.",
			value:   bind(plainText[string](), func(s *subscription) *string { return &s.DeclaredGroup }),
			effects: changedShareGroup},
		{name: "push-url", api: "push.url", help: "POST messages to this URL.", redact: redactURL,
			value:   bind(plainText[model.PushURL](), func(s *subscription) *model.PushURL { return &s.Push.URL }),
			effects: changedPushURL},
		{name: "push-url-file", role: localFile, help: "File with the push URL, if that contains credentials.",
			value:   bind(plainText[string](), func(s *subscription) *string { return &s.urlFile }),
			effects: changedPushURL},
		{name: "push-format", api: "push.format", help: "Body of push requests (default: json).",
			value:   bind(pushFormat, func(s *subscription) *model.PushFormat { return &s.Push.Format }),
			effects: harmless[subscription]},
		{name: "push-content-type", api: "push.content_type",
			help:    "Content-Type of a raw body (default: application/octet-stream).",
			value:   bind(plainText[string](), func(s *subscription) *string { return &s.PushContentType }),
			effects: harmless[subscription]},
		{name: "push-secret-file", api: "push.signing_secret", role: localFile,
			help:    "File with a whsec_ secret to sign requests.",
			value:   bind(plainText[string](), func(s *subscription) *string { return &s.secretFile }),
			effects: unsignedPush},
		{name: "push-concurrency", api: "push.concurrency", help: "Maximum push requests in flight (default: 16).",
			value:   bind(count(1, maxCount), func(s *subscription) *uint32 { return &s.Push.Concurrency }),
			effects: harmless[subscription]},
	},
}

var deliveryMode = choice(map[string]model.Mode{"ordered": model.ModeOrdered, "shared": model.ModeShared})

var startPosition = codec[model.Start]{
	syntax: syntax{schema: object{"type": "string", "examples": []string{"earliest", "latest"}}, isText: true},
	parse:  parseStart,
	format: func(s model.Start) string {
		switch s.Kind {
		case model.StartEarliest:
			return "earliest"
		case model.StartLatest:
			return "latest"
		}
		return time.Unix(0, int64(s.Time)).UTC().Format(time.RFC3339Nano)
	},
}

func parseStart(text string) (model.Start, error) {
	switch strings.ToLower(text) {
	case "earliest":
		return model.Start{Kind: model.StartEarliest}, nil
	case "latest":
		return model.Start{Kind: model.StartLatest}, nil
	}
	// A file must mean the same in every run, so the time may depend neither on the clock nor on the local zone.
	at, ok := cli.ParseTime(text, time.Unix(0, 0).UTC())
	elsewhere, _ := cli.ParseTime(text, time.Unix(1, 0).In(time.FixedZone("", 3600)))
	if !ok || !at.Equal(elsewhere) {
		return model.Start{}, fmt.Errorf("%q is not earliest, latest or a time with a zone, such as 2026-01-31T12:00:00Z",
			text)
	}
	const maxSeconds = 1 << 33 // the API's limit
	if at.Unix() < -maxSeconds || at.Unix() > maxSeconds {
		return model.Start{}, fmt.Errorf("%s is not between the years 1698 and 2242", text)
	}
	return startAt(at), nil
}

func startAt(t time.Time) model.Start {
	return model.Start{Kind: model.StartTime, Time: model.Wall(t.UnixNano())}
}

func subscriptionFromAPI(in *tapedeckv1.Subscription) subscription {
	s := subscriptions.defaults
	s.ref = in.GetTopic() + "/" + in.GetName()
	switch start := in.GetStart().(type) {
	case *tapedeckv1.Subscription_Latest:
		s.from.Kind = model.StartLatest
	case *tapedeckv1.Subscription_Time:
		s.from = startAt(start.Time.AsTime())
	case *tapedeckv1.Subscription_EventTime:
		s.from = startAt(start.EventTime.AsTime())
		s.eventTime = true
	}
	if in.GetMode() == tapedeckv1.Mode_MODE_SHARED {
		s.Mode = model.ModeShared
	}
	s.KeyOrdered = in.GetKeyOrdered()
	s.Filter = in.GetFilter()
	s.MaxInFlightMember = in.GetMaxInFlightPerMember()
	s.MaxInFlight = in.GetMaxInFlight()
	s.AckDeadline = in.GetAckDeadline().AsDuration()
	s.SessionTimeout = in.GetSessionTimeout().AsDuration()
	s.MaxAttempts = in.GetMaxDeliveryAttempts()
	s.DeadLetterTopic = in.GetDeadLetterTopic()
	s.MinBackoff = in.GetMinBackoff().AsDuration()
	s.MaxBackoff = in.GetMaxBackoff().AsDuration()
	s.ExpireWhenUnusedIn = in.GetExpireWhenUnusedIn().AsDuration()
	if in.GetCircuitBreaker() {
		s.CircuitBreaker = model.On
	} else if s.MaxAttempts > 0 {
		s.CircuitBreaker = model.Off // not the default, so a dump names it
	}
	s.StuckAfter = in.GetStuckAfter().AsDuration()
	s.MaxBacklogWait = in.GetMaxBacklogWait().AsDuration()
	s.PubSubName, s.DeclaredGroup = in.GetPubsubName(), in.GetDeclaredShareGroup()
	s.alias, s.usedBy = in.GetAlias(), in.GetShareGroup()
	if in.GetCreatedByShareGroup() {
		s.creator = "Kafka share groups"
	} else if s.isFromPubSub() {
		s.creator = "Pub/Sub clients"
	}
	s.pushOrigin = in.GetLabels()[model.PushSourceLabel]
	s.minRetention = in.GetMinRetentionTime().AsDuration()
	if in.GetExactlyOnceDelivery() {
		s.ExactlyOnce = model.On
	}
	if push := in.GetPush(); push != nil {
		s.Push.URL = model.PushURL(push.GetUrl())
		s.Push.Format = model.PushFormat(push.GetFormat())
		s.Push.Concurrency = push.GetConcurrency()
		s.PushContentType = push.GetContentType()
		s.Push.Restored = push.GetRestored()
		s.signed = push.GetSigned()
		s.id = model.SubscriptionID(in.GetSubscriptionId())
		s.secretDigest = push.GetSigningSecretDigest()
		s.pushPrincipal = push.GetPrincipal()
	}
	return s
}

func (s *subscription) isFromPubSub() bool { return s.alias != "" && s.PubSubName == "" }

func (s *subscription) topic() string {
	topic, _, _ := strings.Cut(s.ref, "/")
	return topic
}

// request is the subscription's creation as the broker validates it.
func (s *subscription) request() call.Request {
	topic, name, _ := strings.Cut(s.ref, "/")
	r := &call.CreateSubscription{Topic: topic, Name: name, Start: s.from, Settings: s.SubscriptionSettings}
	if s.eventTime {
		r.Start.Kind = model.StartEventTime
	}
	if s.Push.URL == "" {
		r.Settings.Push = model.Push{}
		r.Settings.PushContentType = ""
	}
	return r
}

func (s *subscription) validate() *model.Error {
	if _, _, err := model.SplitRef("name", s.ref); err != nil {
		return err
	}
	if s.eventTime && s.from.Kind != model.StartTime {
		return model.Invalid("event_time", "requires a time in from")
	}
	if s.PubSubName == model.NoName || s.DeclaredGroup == model.NoName {
		return model.Invalid("name", "must have a pubsub-name and a share-group without control characters")
	}
	return meta.Validate(s.request())
}

func (s *subscription) create(ctx context.Context, cl *client.Client) ([]string, error) {
	topic, name, _ := strings.Cut(s.ref, "/")
	req := &tapedeckv1.CreateSubscriptionRequest{
		Topic:                topic,
		Name:                 name,
		KeyOrdered:           s.KeyOrdered,
		Filter:               s.Filter,
		MaxInFlightPerMember: s.MaxInFlightMember,
		MaxInFlight:          s.MaxInFlight,
		AckDeadline:          changedDuration(0, s.AckDeadline),
		SessionTimeout:       changedDuration(0, s.SessionTimeout),
		MaxDeliveryAttempts:  s.MaxAttempts,
		DeadLetterTopic:      s.DeadLetterTopic,
		MinBackoff:           changedDuration(0, s.MinBackoff),
		MaxBackoff:           changedDuration(0, s.MaxBackoff),
		ExpireWhenUnusedIn:   changedDuration(0, s.ExpireWhenUnusedIn),
		StuckAfter:           changedDuration(0, s.StuckAfter),
		MaxBacklogWait:       changedDuration(0, s.MaxBacklogWait),
		PubsubName:           s.PubSubName,
		DeclaredShareGroup:   s.DeclaredGroup,

		CircuitBreaker:        s.CircuitBreaker == model.On,
		DisableCircuitBreaker: s.CircuitBreaker == model.Off,
	}
	at := timestamppb.New(time.Unix(0, int64(s.from.Time)))
	switch {
	case s.eventTime:
		req.Start = &tapedeckv1.CreateSubscriptionRequest_EventTime{EventTime: at}
	case s.from.Kind == model.StartTime:
		req.Start = &tapedeckv1.CreateSubscriptionRequest_Time{Time: at}
	case s.from.Kind == model.StartLatest:
		req.Start = &tapedeckv1.CreateSubscriptionRequest_Latest{Latest: &emptypb.Empty{}}
	}
	if s.Mode == model.ModeShared {
		req.Mode = tapedeckv1.Mode_MODE_SHARED
	}
	if s.Push.URL != "" {
		req.Push = s.pushConfig(true)
		req.PushSource = s.pushOrigin
	}
	resp, err := cl.CreateSubscription(ctx, req)
	return resp.GetWarnings(), err
}

// reachableFrom returns the subscription that an update of have can make of s. The API cannot unset some
// settings, so they get the default's value.
func (s subscription) reachableFrom(have *subscription) subscription {
	if have.Filter != "" {
		s.Filter = cmp.Or(s.Filter, "true")
	}
	if have.StuckAfter != 0 {
		s.StuckAfter = cmp.Or(s.StuckAfter, model.DefaultStuckAfter)
	}
	if have.MaxBackoff != 0 {
		s.MaxBackoff = cmp.Or(s.MaxBackoff, max(model.DefaultMaxBackoff, s.MinBackoff))
	}
	if have.MinBackoff != 0 {
		s.MinBackoff = cmp.Or(s.MinBackoff, min(model.DefaultMinBackoff, cmp.Or(s.MaxBackoff, model.DefaultMaxBackoff)))
	}
	if have.isFromPubSub() {
		s.PubSubName = "" // it keeps the name that its client has chosen; see checkNames
	}
	s.ExactlyOnce = have.ExactlyOnce // only the Pub/Sub API changes it
	s.CircuitBreaker = s.breakerAfter(have)
	return s
}

// breakerAfter returns the setting of the circuit breaker after an update of have. The broker turns it on together with
// a first attempt limit. A subscription that has a limit keeps its setting unless the file names another.
func (s *subscription) breakerAfter(have *subscription) model.Toggle {
	switch {
	case s.MaxAttempts > 0:
		return cmp.Or(s.CircuitBreaker, have.CircuitBreaker)
	case s.CircuitBreaker == model.On:
		return model.On
	case have.CircuitBreaker == model.On:
		return model.Off
	}
	return have.CircuitBreaker
}

// breakerUpdate returns nil if the setting stays.
func (s *subscription) breakerUpdate(have *subscription) *bool {
	if s.CircuitBreaker == have.CircuitBreaker {
		return nil
	}
	return new(s.CircuitBreaker == model.On)
}

// updateRequest names only what changes, because some fields need more permissions than others.
func (s *subscription) updateRequest(have *subscription) *tapedeckv1.UpdateSubscriptionRequest {
	return &tapedeckv1.UpdateSubscriptionRequest{
		Subscription:         s.ref,
		Filter:               changed(have.Filter, s.Filter),
		MaxInFlightPerMember: changed(have.MaxInFlightMember, s.MaxInFlightMember),
		MaxInFlight:          changed(have.MaxInFlight, s.MaxInFlight),
		AckDeadline:          changedDuration(have.AckDeadline, s.AckDeadline),
		SessionTimeout:       changedDuration(have.SessionTimeout, s.SessionTimeout),
		MaxDeliveryAttempts:  changed(have.MaxAttempts, s.MaxAttempts),
		DeadLetterTopic:      changed(have.DeadLetterTopic, s.DeadLetterTopic),
		MinBackoff:           changedDuration(have.MinBackoff, s.MinBackoff),
		MaxBackoff:           changedDuration(have.MaxBackoff, s.MaxBackoff),
		ExpireWhenUnusedIn:   changedDuration(have.ExpireWhenUnusedIn, s.ExpireWhenUnusedIn),
		CircuitBreaker:       s.breakerUpdate(have),
		StuckAfter:           changedDuration(have.StuckAfter, s.StuckAfter),
		MaxBacklogWait:       changedDuration(have.MaxBacklogWait, s.MaxBacklogWait),
		PubsubName:           changed(have.PubSubName, s.PubSubName),
		DeclaredShareGroup:   changed(have.DeclaredGroup, s.DeclaredGroup),
		Push:                 s.pushUpdate(have),
	}
}

func (s *subscription) minBackoff() time.Duration {
	return cmp.Or(s.MinBackoff, model.DefaultMinBackoff)
}

func (s *subscription) maxBackoff() time.Duration {
	return max(s.minBackoff(), cmp.Or(s.MaxBackoff, model.DefaultMaxBackoff))
}

func (s *subscription) expiresSooner(have *subscription) bool {
	return cmp.Or(s.ExpireWhenUnusedIn, model.NeverExpires) < cmp.Or(have.ExpireWhenUnusedIn, model.NeverExpires)
}
