package apply

import (
	"bytes"
	"encoding/hex"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/egress"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

var seeds = flag.Uint64("seeds", 1, "number of seeds for the random tests")

// drawing creates resources with random settings through the API, without this package's conversions.
type drawing struct {
	*rand.Rand            // for settings
	fixed      *rand.Rand // for what cannot change
	user
	files []string // the credentials, where a dump expects them
}

func oneOf[V any](r *rand.Rand, values ...V) V { return values[r.IntN(len(values))] }

// awkward are names that YAML would take for something else.
var awkward = []string{
	"007", "1e3", "true", "null", "no", "0x1f", "1_000", "2026-01-01", "-", ".inf", "1.10", "Mixed.Case",
}

var drawnSecrets = []string{"", secret, secret + " " + otherSecret}

// duration returns nil, a bound, or a time between them that is round or not.
func (d *drawing) duration(least, most time.Duration) *durationpb.Duration {
	between := least + time.Duration(d.Int64N(int64(most-least)+1))
	round := max(least, between.Truncate(oneOf(d.Rand, time.Second, time.Hour, 24*time.Hour)))
	return oneOf(d.Rand, nil, nil, durationpb.New(oneOf(d.Rand, least, most)), durationpb.New(between),
		durationpb.New(round))
}

func (d *drawing) size() uint64 {
	return oneOf(d.Rand, 0, 0, d.Uint64N(math.MaxUint64), d.Uint64N(1<<20)<<d.IntN(45))
}

func (d *drawing) topic(name string, round uint32, mayCompact bool) {
	req := &tapedeckv1.CreateTopicRequest{
		Name: name, Partitions: 1 + round*d.fixed.Uint32N(2), Replicas: oneOf[uint32](d.Rand, 1, 1, 1, 3),
		Owner: oneOf(d.fixed, "", "ann@example.com", " a: b #c ", "two\nlines\r\n", "\t!é\u0085\u2028\u00a0\ufeff", "~", "<<",
			"'\"", "! x", "&a", "- [", strings.Repeat("long text ", 12), oneOf(d.fixed, awkward...)),
		RetentionTime: d.duration(time.Second, math.MaxInt64), RetentionBytes: d.size(),
		MaxMessageBytes: oneOf(d.Rand, 0, 1<<10, 10<<20, 1<<10+d.Uint32N(1<<20)),
		IdWindow:        d.duration(time.Second, 24*time.Hour),
	}
	if req.RetentionTime != nil {
		req.LocalRetentionTime = d.duration(time.Second, req.GetRetentionTime().AsDuration())
	}
	if mayCompact {
		req.Cleanup = &tapedeckv1.Cleanup{
			Policy: tapedeckv1.CleanupPolicy(d.IntN(4)), TombstoneRetention: d.duration(1, math.MaxInt64),
			MinCompactionLag: d.duration(0, time.Hour), MaxCompactionLag: d.duration(time.Hour, math.MaxInt64),
		}
	}
	_, err := d.CreateTopic(d.t.Context(), req)
	must(d.t, err)
}

func (d *drawing) subscription(topic, name string, deadLetterTopics []string) {
	req := &tapedeckv1.CreateSubscriptionRequest{
		Topic: topic, Name: name, Mode: tapedeckv1.Mode(1 + d.fixed.IntN(2)),
		AckDeadline: d.duration(time.Second, 10*time.Minute), SessionTimeout: d.duration(time.Second, 10*time.Minute),
		MaxInFlightPerMember: oneOf(d.Rand, 0, d.Uint32N(1e6)), MaxInFlight: oneOf(d.Rand, 0, d.Uint32N(1e6)),
		ExpireWhenUnusedIn: d.duration(time.Hour, math.MaxInt64-1), StuckAfter: d.duration(time.Second, 7*24*time.Hour),
		MaxBacklogWait: d.duration(time.Second, 365*24*time.Hour),
		Filter: oneOf(d.Rand, "", "", "true", "!has(attributes.a)", "! has(attributes.a)", `attributes.a == "x: #y"`,
			"has(attributes.a)\n  && has(attributes.b)\n"),
	}
	req.CircuitBreaker = d.IntN(3) == 0
	req.DisableCircuitBreaker = !req.CircuitBreaker && d.IntN(2) == 0
	backoff := oneOf(d.Rand, 10*time.Millisecond, time.Second, 10*time.Minute)
	req.MinBackoff, req.MaxBackoff = d.duration(time.Millisecond, backoff), d.duration(backoff, time.Hour)
	at := timestamppb.New(time.Unix(d.fixed.Int64N(2e9)-1e8, oneOf(d.fixed, 0, d.fixed.Int64N(1e9))))
	switch d.fixed.IntN(4) {
	case 0:
		req.Start = &tapedeckv1.CreateSubscriptionRequest_Latest{Latest: &emptypb.Empty{}}
	case 1:
		req.Start = &tapedeckv1.CreateSubscriptionRequest_Time{Time: at}
	case 2:
		req.Start = &tapedeckv1.CreateSubscriptionRequest_EventTime{EventTime: at}
	}
	if len(deadLetterTopics) > 0 && d.IntN(2) == 0 {
		req.MaxDeliveryAttempts, req.DeadLetterTopic = 1+d.Uint32N(1000), oneOf(d.Rand, deadLetterTopics...)
	}
	if req.GetMode() == tapedeckv1.Mode_MODE_SHARED {
		req.KeyOrdered = d.fixed.IntN(2) == 0
		unique := hex.EncodeToString([]byte(topic + "/" + name))
		req.PubsubName = oneOf(d.Rand, "", "projects/a:b/subscriptions/A%"+unique, "projects/007/subscriptions/a"+unique)
		req.DeclaredShareGroup = oneOf(d.Rand, "", name, "A: #b "+name)
		if d.IntN(4) > 0 {
			req.Push = &tapedeckv1.PushConfig{
				Url:           new(hook + oneOf(d.Rand, "", "/a", "/b?key=1")),
				SigningSecret: new(oneOf(d.Rand, drawnSecrets...)),
				Format:        tapedeckv1.PushFormat(d.IntN(5)), Concurrency: oneOf(d.Rand, 0, d.Uint32N(257)),
			}
			if req.GetPush().GetFormat() == tapedeckv1.PushFormat_PUSH_FORMAT_RAW {
				req.Push.ContentType = new(oneOf(d.Rand, "", "application/json", "text/csv; charset=utf-8"))
			}
			base := "secrets/" + topic + "/" + name
			d.files = append(d.files, base+".url", req.GetPush().GetUrl(), base+".secret", req.GetPush().GetSigningSecret())
		}
	}
	_, err := d.CreateSubscription(d.t.Context(), req)
	must(d.t, err)
}

func (d *drawing) policy() {
	ctx := d.t.Context()
	for range 40 {
		var drawn auth.Rule
		for drawn.Validate() != nil {
			drawn = auth.Rule{
				Principal: oneOf(d.Rand, "007", "true", "cert:CN=a, O=b", "oidc:a|b #c", "team", auth.Everyone,
					"oidc-group:/Team A: [ops]", "oidc-group:007"),
				// Most permissions are Kafka's, so the native ones get a draw of their own.
				Permission: oneOf(d.Rand, permissionsByName[oneOf(d.Rand, permissionNames...)],
					auth.Permission(1+d.IntN(int(auth.Admin)))),
				Resource: oneOf(d.Rand, "", "", "*", "a.*", "a/b", "group:a b*", "group:*", auth.KafkaCluster,
					"transactional-id:a: #b*", oneOf(d.Rand, awkward...)),
			}
		}
		principal := drawn.Principal
		rule := &tapedeckv1.Rule{
			Principal: principal, Permission: tapedeckv1.Permission(drawn.Permission), Resource: drawn.Resource,
		}
		must(d.t, untilKnown(ctx, func() error { return d.GrantPermission(ctx, rule) }))
		if d.IntN(4) == 0 && !strings.HasPrefix(principal, auth.OIDCGroupPrefix) {
			quota := &tapedeckv1.Quota{Principal: oneOf(d.Rand, "*", principal),
				PublishBytesPerSecond: d.size(), ConsumeBytesPerSecond: d.size(), Connections: oneOf(d.Rand, 0, d.Uint32())}
			must(d.t, untilKnown(ctx, func() error { return d.SetQuota(ctx, quota) }))
		}
	}
}

// draw replaces the cluster's resources. The rounds of a seed agree on everything that cannot change.
func draw(u user, seed uint64, round uint32) (credentials []string) {
	u.apply("topics: []\nrules: []\nquotas: []", "*")
	d := drawing{Rand: rand.New(rand.NewPCG(seed, uint64(round))), user: u}
	var created []string
	for _, i := range d.Perm(len(awkward))[2:] {
		d.fixed = rand.New(rand.NewPCG(seed, uint64(100+i)))
		takesLetters := i%2 == 0 // a dead-letter topic cannot be compacted
		d.topic(awkward[i], round, !takesLetters)
		for j := range 1 + d.IntN(3) {
			d.subscription(awkward[i], awkward[j], created)
		}
		if takesLetters {
			created = append(created, awkward[i])
		}
	}
	d.policy()
	return d.files
}

// definitions returns what the API lists, without the values that the cluster chooses.
func (u user) definitions() (all []proto.Message) {
	allTopics, err := u.ListTopics(u.t.Context())
	must(u.t, err)
	for _, t := range allTopics {
		t.TopicId, t.CreateTime = 0, nil
		if proto.Equal(t.GetCleanup(), &tapedeckv1.Cleanup{Policy: 1, TombstoneRetention: durationpb.New(24 * time.Hour)}) {
			t.Cleanup = nil
		}
		all = append(all, t)
	}
	allSubscriptions, err := u.ListSubscriptions(u.t.Context(), "")
	must(u.t, err)
	for _, s := range allSubscriptions {
		// The digest depends on the ID, so it is replaced by the secret that it stands for.
		for _, drawn := range drawnSecrets {
			digest := egress.SecretDigest(model.SubscriptionID(s.GetSubscriptionId()), model.PushSecret(drawn))
			if digest != nil && bytes.Equal(digest, s.GetPush().GetSigningSecretDigest()) {
				s.Push.SigningSecretDigest = []byte(drawn)
			}
		}
		s.SubscriptionId, s.CreateTime = 0, nil
		delete(s.Labels, model.PushSourceLabel)
		all = append(all, s)
	}
	rules, err := u.ListRules(u.t.Context(), "")
	must(u.t, err)
	allQuotas, err := u.ListQuotas(u.t.Context())
	must(u.t, err)
	return append(all, &tapedeckv1.ListRulesResponse{Rules: rules}, &tapedeckv1.ListQuotasResponse{Quotas: allQuotas})
}

func startThreeNodes(t *testing.T) user {
	cluster := livetest.StartWith(t, 3, livetest.Options{Configure: func(c *live.Config) {
		c.Push.Allow = []string{"127.0.0.1"}
	}})
	return user{t: t, addresses: cluster.Addresses()}.with("")
}

// TestRoundTrip dumps random resources and applies them to an empty cluster. It then draws them again, and
// applies the new dump over the old one. Each apply is interrupted once.
func TestRoundTrip(t *testing.T) {
	t.Parallel()
	original, duplicate := startThreeNodes(t), startThreeNodes(t)
	var dumps strings.Builder
	for seed := range *seeds {
		duplicate.apply("topics: []\nrules: []\nquotas: []", "*")
		for round := range uint32(2) {
			t.Logf("seed %d, round %d", seed, round)
			credentials := draw(original, seed, round)
			dump := original.dump()
			dumps.WriteString(dump)
			files, err := Load([]string{directory(t, append(credentials, "dump.yaml", dump)...)}, nil)
			must(t, err)
			original.wantNoChanges(NewPlan(t.Context(), original.Client, files, Options{Prune: Scope{"*"}}))

			for _, percent := range []int{rand.New(rand.NewPCG(seed, 0)).IntN(100), 100} {
				plan, err := NewPlan(t.Context(), duplicate.Client, files, Options{Prune: Scope{"*"}})
				must(t, err)
				plan.Changes = plan.Changes[:len(plan.Changes)*percent/100]
				duplicate.execute(plan)
			}
			duplicate.wantNoChanges(NewPlan(t.Context(), duplicate.Client, files, Options{Prune: Scope{"*"}}))
			if round > 0 {
				continue // an update can only set some defaults as values, which a dump then shows
			}
			wantText(t, duplicate.dump(), dump)
			got, want := duplicate.definitions(), original.definitions()
			for i := range want {
				if !proto.Equal(got[i], want[i]) {
					t.Errorf("got %v\nwant %v", got[i], want[i])
				}
			}
			asJSON, _, err := Dump(t.Context(), original.Client, true)
			must(t, err)
			files, err = Load([]string{directory(t, append(credentials, "dump.yaml", string(asJSON))...)}, nil)
			must(t, err)
			original.wantNoChanges(NewPlan(t.Context(), original.Client, files, Options{Prune: Scope{"*"}}))
		}
	}
	for _, value := range []string{"[kafka-", "principal: '*'", "oidc-group:", auth.KafkaCluster, "transactional-id:"} {
		if !strings.Contains(dumps.String(), value) {
			t.Errorf("no dump has a rule with %s; draw it", value)
		}
	}
	for section, names := range allFieldNames() {
		for _, name := range names {
			if !strings.Contains(dumps.String(), fmt.Sprintf(" %s: ", name)) {
				t.Errorf("no dump has %s.%s; draw it", section, name)
			}
		}
	}
}
