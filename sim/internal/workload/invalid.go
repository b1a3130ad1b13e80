package workload

import (
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/refmodel"
)

const (
	invalidRefused = "invalid requests are refused"

	probeInvalidRefused = "invalid request refused"
)

// The valid parts of invalid requests have values that no other client uses, so the catalog shows if one took effect.
const (
	markerName  = "invalid"
	markerLimit = 987_654
	markerBytes = 1<<50 + 1
)

// invalidLoad is a client whose requests break one documented rule each. No fault may let a node accept one, or
// refuse it for another lasting reason. The history lacks its messages, so the checker reports any that are stored.
type invalidLoad struct {
	*Client
	topic string
}

// invalidRequest is a request and the refusal that it must get.
type invalidRequest struct {
	call  call.Client
	code  model.Code
	field string // a prefix of the error's field
}

func invalidField(field string, q call.Client) invalidRequest {
	return invalidRequest{call: q, code: model.InvalidArgument, field: field}
}

func (r *Runner) startInvalid() {
	o := &r.World.Opts
	if o.Load.Invalid == 0 {
		return
	}
	k := &invalidLoad{Client: r.NewClient("invalid"), topic: o.Topics[0].Name}
	kinds := []func() invalidRequest{k.topicSettings, k.subscriptionSettings, k.filter, k.message, k.encodedBatch,
		k.policyChange, k.unauthorized, k.names, k.creation, k.options, k.publication, k.cursorRequest}
	k.repeat(time.Second/time.Duration(o.Load.Invalid), func() {
		draw := random.Pick(k.rand, kinds...)
		k.send(draw())
	})
	k.repeat(3*time.Second, k.sendNewerPacket)
}

func (k *invalidLoad) send(q invalidRequest) {
	w := k.run.World
	at := random.Pick(k.rand, w.Nodes...)
	w.Call(at, k.name, q.call, 2*time.Second, func(_ call.ClientResult, err *model.Error) {
		w.CheckError(q.call, err)
		switch {
		case err == nil:
			w.Violate(invalidRefused, "%s accepted a %T; want %v %s", at.ID, q.call, q.code, q.field)
		case err.Code == q.code && strings.HasPrefix(err.Field, q.field):
			w.Probe(probeInvalidRefused)
		case err.Retryable():
		default:
			w.Violate(invalidRefused, "%s refused a %T with %v; want %v %s", at.ID, q.call, err, q.code, q.field)
		}
	})
}

// outside returns a duration that is just not in a range.
func (k *invalidLoad) outside(least, most time.Duration) time.Duration {
	return random.Pick(k.rand, least-1, most+1)
}

func (k *invalidLoad) topicSettings() invalidRequest {
	s := model.TopicSettings{RetentionBytes: markerBytes}
	field := random.Pick(k.rand, "replicas", "max_message_bytes", "retention_time", "local_retention_time")
	switch field {
	case "replicas":
		s.Replicas = random.Pick[uint32](k.rand, 2, 4, 6)
	case "max_message_bytes":
		s.MaxMessageBytes = random.Pick[uint32](k.rand, 1<<10-1, 10<<20+1)
	case "retention_time":
		s.RetentionTime = time.Second - 1
	default:
		s.LocalRetentionTime = time.Second - 1
	}
	request := random.Pick[call.Request](k.rand, &call.CreateTopic{Name: markerName, Settings: s},
		&call.UpdateTopic{Name: k.topic, Settings: s})
	return invalidField(field, &call.Admin{Request: request, Force: true}) // the marker is a lower size limit
}

func (k *invalidLoad) subscriptionSettings() invalidRequest {
	var s model.SubscriptionSettings
	field := random.Pick(k.rand, "ack_deadline", "session_timeout", "max_backoff", "max_in_flight")
	switch field {
	case "ack_deadline":
		s.AckDeadline = k.outside(time.Second, 10*time.Minute)
	case "session_timeout":
		s.SessionTimeout = k.outside(time.Second, 10*time.Minute)
	case "max_backoff":
		s.MaxBackoff = k.outside(time.Millisecond, time.Hour)
	default:
		s.MaxInFlight = 1_000_001
	}
	return invalidField(field, k.defineSubscription(s))
}

func (k *invalidLoad) filter() invalidRequest {
	s := model.SubscriptionSettings{Filter: random.Pick(k.rand, refmodel.MalformedFilters...)}
	return invalidField("filter", k.defineSubscription(s))
}

// defineSubscription creates a subscription, or updates one that other clients use.
func (k *invalidLoad) defineSubscription(s model.SubscriptionSettings) call.Client {
	s.MaxInFlightMember = markerLimit
	if len(k.run.Refs) == 0 || k.rand.IntN(2) == 0 {
		return &call.CreateSubscriptionCall{Topic: k.topic, Name: markerName, Settings: s}
	}
	return &call.Admin{Request: &call.UpdateSubscription{Subscription: random.Pick(k.rand, k.run.Refs...), Settings: s}}
}

// validMessage has a key, which a compacted topic requires.
func validMessage() batch.Message {
	return batch.Message{Key: []byte(markerName), Payload: []byte(markerName)}
}

// message sends an invalid message after a valid one, which must not be stored either.
func (k *invalidLoad) message() invalidRequest {
	m := validMessage()
	switch k.rand.IntN(4) {
	case 0:
		m.Key = make([]byte, 32<<10+1)
	case 1:
		m.Attributes = slices.Repeat([]batch.Attribute{{Name: "a"}}, model.MaxLargeAttributes+1)
	case 2:
		m.Attributes = []batch.Attribute{{Name: "a", Value: "\xff"}}
	default:
		m.Attributes = []batch.Attribute{{Value: "unnamed"}}
	}
	return invalidField("messages[1]", &call.Publish{Topic: k.topic, Messages: []batch.Message{validMessage(), m}})
}

func (k *invalidLoad) encodedBatch() invalidRequest {
	b := random.Pick(k.rand, refmodel.MalformedBatches(k.rand, validMessage())...)
	return invalidField("batch", &call.PublishBatch{Topic: k.topic, Batch: b})
}

func (k *invalidLoad) policyChange() invalidRequest {
	change := func(c auth.Change) call.Client { return &call.Admin{Request: &call.ChangePolicy{Change: c}} }
	grant := func(principal string, p auth.Permission, resource string) call.Client {
		rule := auth.Rule{Principal: principal, Permission: p, Resource: resource}
		return change(auth.Change{Op: auth.GrantPermission, Rule: rule})
	}
	token := func(hash auth.Hash, description string) call.Client {
		t := auth.Token{Hash: hash, Principal: markerName, Description: description}
		return change(auth.Change{Op: auth.CreateToken, Token: t})
	}
	hash := auth.HashOf(markerName)
	badPrincipal := random.Pick(k.rand, "ldap:", "oidc:\n", "cert:"+strings.Repeat("p", 316)) + markerName
	return random.Pick(k.rand,
		invalidField("op", change(auth.Change{})),
		invalidField("id", change(auth.Change{Op: auth.RevokeToken, TokenID: markerName})),
		invalidField("hash", token(hash[1:], "")),
		invalidField("description", token(hash, "\xff")),
		invalidField("principal", grant(badPrincipal, auth.Admin, "")),
		invalidField("permission", grant(markerName, 0, k.topic)),
		invalidField("resource", grant(markerName, auth.Admin, k.topic)),
		invalidField("resource", grant(markerName, auth.Consume, random.Pick(k.rand, "", "*t", "t+*"))),
		invalidField("resource", grant(markerName, auth.Publish, random.Pick(k.rand, "t/s", auth.GroupPrefix+"g"))))
}

// unauthorized returns a valid request of a caller that has some permissions, but not all that it needs.
func (k *invalidLoad) unauthorized() invalidRequest {
	const now = model.Wall(time.Hour)
	as := func(caller auth.Caller, code model.Code, q call.Client) invalidRequest {
		guarded := &call.Authenticated{Caller: caller, Call: q, Now: now, MaxLag: defaultPolicyLag}
		return invalidRequest{call: guarded, code: code}
	}
	write := random.Pick[call.Client](k.rand, k.defineSubscription(model.SubscriptionSettings{}),
		&call.Publish{Topic: k.topic, Messages: []batch.Message{validMessage()}})
	requests := []invalidRequest{
		as(auth.Caller{Principal: "node", Builtin: auth.Monitor}, model.PermissionDenied, write),
		as(auth.Caller{Principal: "root", Builtin: auth.Admin, Expires: now}, model.Unauthenticated, write),
	}
	if k.security == nil {
		return random.Pick(k.rand, requests...)
	}
	// The stranger manages the subscriptions of this topic. It may neither change the topic nor publish to another.
	own := strangersTopic(k.topic)
	ref := own + "/" + markerName
	deadLetters := model.SubscriptionSettings{MaxAttempts: 1, DeadLetterTopic: k.topic}
	longer := call.Options{Retention: 2 * model.DefaultRetention}
	for _, q := range []call.Client{
		&call.CreateSubscriptionCall{Topic: own, Name: markerName, Settings: deadLetters},
		&call.CreateSubscriptionCall{Topic: own, Name: markerName, Options: &longer},
		&call.Admin{Request: &call.UpdateSubscription{Subscription: ref, Settings: deadLetters}},
		&call.Admin{Request: &call.WithOptions{Request: &call.UpdateSubscription{Subscription: ref}, Options: longer}},
	} {
		requests = append(requests, as(k.security.stranger, model.PermissionDenied, q))
	}
	return random.Pick(k.rand, requests...)
}

// sendNewerPacket sends an intact packet in a format that no release has yet. Its receiver must only drop it.
func (k *invalidLoad) sendNewerPacket() {
	const unknownFormat = 0x7f
	w := k.run.World
	from, to := random.Pick(k.rand, w.Nodes...), random.Pick(k.rand, w.Nodes...)
	if from != to && from.Up {
		packet := wire.Codec{Buf: []byte{unknownFormat}}
		w.Net.Send(from.ID, to.ID, packet.Sealed().Join())
	}
}

// checkInvalidChangedNothing looks for the markers in the catalog. That includes requests whose response was lost.
func (r *Runner) checkInvalidChangedNothing() {
	catalog, why := r.World.Catalog()
	if r.World.Opts.Load.Invalid == 0 || why != "" {
		return
	}
	check := func(marked bool, kind, name string) {
		if marked || strings.HasSuffix(name, markerName) {
			r.World.Violate(invalidRefused, "an invalid request has created or changed %s %q", kind, name)
		}
	}
	for _, t := range catalog.Topics() {
		check(t.Settings.RetentionBytes == markerBytes, "topic", t.Name)
	}
	for _, s := range catalog.Subscriptions() {
		check(s.Settings.MaxInFlightMember == markerLimit, "subscription", s.Ref())
	}
	policy := call.PolicyOf(catalog)
	for _, rule := range policy.Rules {
		check(false, "a rule of", rule.Principal)
	}
	for _, token := range policy.Tokens {
		check(false, "a token of", token.Principal)
	}
}
