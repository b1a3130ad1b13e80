package clientcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

type subscriptionCommands struct {
	Create   subscriptionCreateCmd `cmd:"" help:"Create a subscription. Succeeds if an identical one exists."`
	Get      subscriptionGetCmd    `cmd:"" help:"Show a subscription's diagnosis, settings, cursors and members."`
	Describe subscriptionGetCmd    `cmd:"" help:"Alias for get."`
	List     subscriptionListCmd   `cmd:"" help:"List subscriptions with their lag, state and diagnosis."`
	Update   subscriptionUpdateCmd `cmd:"" help:"Change a subscription's settings."`
	Delete   subscriptionDeleteCmd `cmd:"" help:"Permanently delete a subscription and its cursors."`
	Seek     subscriptionSeekCmd   `cmd:"" help:"Move a subscription's cursors to replay or skip messages."`
	Pause    subscriptionPauseCmd  `cmd:"" help:"Stop delivering messages; running handlers can finish."`
	Resume   subscriptionResumeCmd `cmd:"" help:"End a pause."`
	Skip     subscriptionSkipCmd   `cmd:"" help:"Dead-letter or discard messages, so that their partition goes on."`
	Snapshot snapshotCommands      `cmd:"" help:"Save cursor positions under a name to seek to later."`
}

type subscriptionCreateCmd struct {
	Flags
	Ref            string        `arg:"" name:"topic/name" help:"Subscription to create, as TOPIC/NAME."`
	From           string        `help:"${from_help}" default:"earliest"`
	EventTime      bool          `help:"${event_time_help}" env:"-"`
	Mode           string        `help:"${mode_help}" enum:"ordered,shared" default:"ordered"`
	KeyOrdered     bool          `help:"With --mode shared, deliver each key in order to one member at a time."`
	MemberLimit    uint32        `help:"Maximum unacknowledged messages per member (0: 10000)." placeholder:"N"`
	Limit          uint32        `help:"Maximum unacknowledged messages in total (0: no limit)." placeholder:"N"`
	AckDeadline    time.Duration `help:"Time before an unacknowledged message is redelivered (default: 30s)."`
	SessionTimeout time.Duration `help:"Time before an unresponsive member is removed (default: 10s)."`
	MaxAttempts    uint32        `help:"Delivery attempts before dead-lettering (0: no limit)." placeholder:"N"`
	DeadLetter     string        `name:"dead-letter-topic" help:"Topic for dead letters." placeholder:"TOPIC"`
	MinBackoff     time.Duration `help:"Initial redelivery delay after a nack (default: 100ms)."`
	MaxBackoff     time.Duration `help:"Maximum redelivery delay (default: 1m)."`
	Filter         string        `help:"${filter_help}" placeholder:"TEXT" everything:"true"`
	Expire         time.Duration `help:"Delete the subscription if unused for this long, such as 30d (0: never)."`
	CircuitBreaker *bool         `help:"${circuit_breaker_help}"`
	StuckAfter     time.Duration `help:"Time without progress that is an alarm (default: 5m)."`
	MaxBacklogWait time.Duration `help:"Time that a message may wait before that is an alarm, as for a nightly job."`
	PubsubName     string        `help:"Pub/Sub name: projects/PROJECT/subscriptions/ID." placeholder:"NAME" env:"-"`
	ShareGroup     string        `help:"Kafka share group that reads the topic through it." placeholder:"GROUP" env:"-"`
	pushFlags
}

// run creates the subscription.
func (c *subscriptionCreateCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	req, err := createRequest(p.std, c.Ref, c.From)
	if err != nil {
		return err
	}
	begin := c.From
	if c.EventTime {
		if req.GetTime() == nil {
			return errors.New("--event-time needs a time in --from")
		}
		req.Start = &tapedeckv1.CreateSubscriptionRequest_EventTime{EventTime: req.GetTime()}
		begin = "event time " + c.From
	}
	req.AckDeadline, req.SessionTimeout = optional(c.AckDeadline), optional(c.SessionTimeout)
	req.MaxDeliveryAttempts, req.DeadLetterTopic = c.MaxAttempts, c.DeadLetter
	req.MinBackoff, req.MaxBackoff = optional(c.MinBackoff), optional(c.MaxBackoff)
	req.Mode, req.KeyOrdered = tapedeckv1.Mode_MODE_ORDERED, c.KeyOrdered
	if c.Mode == "shared" {
		req.Mode = tapedeckv1.Mode_MODE_SHARED
	}
	req.MaxInFlightPerMember, req.MaxInFlight = c.MemberLimit, c.Limit
	req.Filter, req.ExpireWhenUnusedIn = c.Filter, optional(c.Expire)
	req.CircuitBreaker = c.CircuitBreaker != nil && *c.CircuitBreaker
	req.DisableCircuitBreaker = c.CircuitBreaker != nil && !*c.CircuitBreaker
	req.StuckAfter = optional(c.StuckAfter)
	req.MaxBacklogWait = optional(c.MaxBacklogWait)
	req.PubsubName, req.DeclaredShareGroup = c.PubsubName, c.ShareGroup
	if req.Push, err = c.config(); err != nil {
		return err
	}
	resp, err := cl.CreateSubscription(ctx, req)
	if err != nil {
		return err
	}
	warn(p.std, resp.GetWarnings())
	warnOfDeadLetterTopic(ctx, cl, p.std, c.DeadLetter)
	return p.value(resp, "subscription %s begins at %s", c.Ref, begin)
}

func createRequest(std *cli.Stdio, ref, from string) (*tapedeckv1.CreateSubscriptionRequest, error) {
	topic, name, ok := strings.Cut(ref, "/")
	if !ok {
		return nil, fmt.Errorf("%q is not of the form TOPIC/NAME", ref)
	}
	req := &tapedeckv1.CreateSubscriptionRequest{Topic: topic, Name: name}
	switch from {
	case "", "earliest":
		req.Start = &tapedeckv1.CreateSubscriptionRequest_Earliest{Earliest: &emptypb.Empty{}}
	case "latest":
		req.Start = &tapedeckv1.CreateSubscriptionRequest_Latest{Latest: &emptypb.Empty{}}
	default:
		at, ok := parseTime(std, from)
		if !ok && positionForm.MatchString(from) {
			return nil, fmt.Errorf("--from takes no offset; create the subscription, then run: "+
				"tapedeck subscription seek %s %s", ref, from)
		} else if !ok {
			return nil, fmt.Errorf("--from: invalid position %q; use earliest, latest, a time such as %s, or a duration such "+
				"as 10m",
				from, time.Now().Format(time.RFC3339))
		}
		req.Start = &tapedeckv1.CreateSubscriptionRequest_Time{Time: at}
	}
	return req, nil
}

type subscriptionGetCmd struct {
	Flags
	Ref string `arg:"" name:"topic/name" help:"Subscription, as TOPIC/NAME."`
}

// run describes the subscription.
func (c *subscriptionGetCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	s, err := cl.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: c.Ref})
	if err != nil {
		return err
	}
	err = p.proto(s, func() error { return describeSubscription(p, s) })
	return cmp.Or(err, checkSubscriptionComplete(s))
}

func describeSubscription(p *printer, s *tapedeckv1.GetSubscriptionResponse) error {
	printDiagnosis(p, s.GetDiagnosis())
	rows := make([][]any, 0, len(s.GetPartitions()))
	for _, x := range s.GetPartitions() {
		state := "ok"
		if x.GetError() != nil {
			state = x.GetError().GetMessage()
		} else if s.GetDiagnosis().GetAlarm() && partitionDiagnosis(s.GetDiagnosis(), x) != "" {
			state = stateAlarm
		} else if x.GetOldestUnackedAge().AsDuration() >= call.RateWindow {
			state = "behind"
		}
		rows = append(rows, []any{x.GetPartition(), x.GetCursor(), x.GetHighWatermark(), x.GetLag(), x.GetLeased(),
			x.GetRedeliveries(), ago(x.GetOldestUnackedAge()), keptFor(x), x.GetOwner(), state,
			partitionDiagnosis(s.GetDiagnosis(), x)})
	}
	mode := modeName(s.GetMode())
	if s.GetKeyOrdered() {
		mode += ", by key"
	}
	if s.GetExactlyOnceDelivery() {
		mode += ", exactly once"
	}
	minBackoff := cmp.Or(s.GetMinBackoff().AsDuration(), model.DefaultMinBackoff)
	maxBackoff := max(minBackoff, cmp.Or(s.GetMaxBackoff().AsDuration(), model.DefaultMaxBackoff))
	limit := "none"
	if s.GetMaxInFlight() > 0 {
		limit = fmt.Sprint(s.GetMaxInFlight())
	}
	facts := []any{"subscription", s.GetTopic() + "/" + s.GetName(), "created", moment(s.GetCreateTime()), "mode", mode,
		"ack deadline", ago(s.GetAckDeadline()), "session timeout", ago(s.GetSessionTimeout()),
		"backoff", ago(durationpb.New(minBackoff)) + " to " + ago(durationpb.New(maxBackoff)),
		"limit", limit, "member limit", cmp.Or(s.GetMaxInFlightPerMember(), model.DefaultInFlight),
		"max attempts", attempts(s.GetMaxDeliveryAttempts()), "dead-letter topic", cmp.Or(s.GetDeadLetterTopic(), "none"),
		"filter", cmp.Or(s.GetFilter(), "none"), "expires", expires(s), "generation", s.GetGeneration(),
		"members", len(s.GetMembers()), "lag", s.GetLag(), "oldest unacked", cmp.Or(ago(s.GetOldestUnackedAge()), "none"),
		aliasLabel(s), s.GetAlias(), "min retention", ago(s.GetMinRetentionTime()), "deleted topic", s.GetDeletedTopic(),
		"labels", labelText(s.GetLabels())}
	p.facts(slices.Concat(facts, countFacts(s), deadLetterFacts(s), shareFacts(s), deliveryFacts(s), pushFacts(s))...)
	const head = "PARTITION CURSOR END LAG LEASED REDELIVERED OLDEST KEPT-FOR OWNER STATE DIAGNOSIS"
	if err := p.table(head, rows); err != nil {
		return err
	}
	if err := printRefusals(p, s.GetRefusals()); err != nil || len(s.GetMembers()) == 0 {
		return err
	}
	fmt.Fprintln(p.out)
	rows = rows[:0]
	for _, m := range s.GetMembers() {
		state := "ok"
		if m.GetStalledFor() != nil {
			state = "stalled for " + ago(m.GetStalledFor())
		} else if m.GetDiagnosis().GetAlarm() {
			state = stateAlarm
		}
		finding := memberDiagnosis(s.GetDiagnosis(), m.GetId(), m.GetSpare())
		if own := m.GetDiagnosis(); own != nil {
			finding = causeText(own)
		}
		rows = append(rows, []any{m.GetId(), moment(m.GetLastSeen()), m.GetLeased(), state,
			strings.Trim(fmt.Sprint(m.GetPartitions()), "[]"), finding, m.GetAddress(), m.GetPrincipal(), m.GetClientVersion()})
	}
	return p.table("MEMBER LAST-SEEN LEASED STATE PARTITIONS DIAGNOSIS ADDRESS PRINCIPAL CLIENT", rows)
}

// keptFor says how long retention keeps a partition's oldest unacknowledged message.
func keptFor(p *tapedeckv1.SubscriptionPartition) string {
	if left := p.GetSizeRetentionLeft(); left != nil {
		return "~" + ago(left) + " (size limit)"
	}
	return ago(p.GetRetentionLeft())
}

// expires says when a subscription is deleted by itself.
func expires(s *tapedeckv1.GetSubscriptionResponse) string {
	switch {
	case s.GetExpireWhenUnusedIn() == nil:
		return "never"
	case s.GetExpiresIn() == nil:
		return "when unused for " + ago(s.GetExpireWhenUnusedIn())
	}
	return "in " + ago(s.GetExpiresIn()) + " unless used"
}

// attempts is how often a message is delivered at most.
func attempts(most uint32) string {
	if most == 0 {
		return "any"
	}
	return strconv.FormatUint(uint64(most), 10)
}

func modeName(m tapedeckv1.Mode) string {
	return strings.ToLower(strings.TrimPrefix(m.String(), "MODE_"))
}

type subscriptionListCmd struct {
	Flags
	Topic string `arg:"" optional:"" help:"List only this topic's subscriptions."`
	Push  bool   `help:"List only push subscriptions, with their URLs and the principals that they run as." env:"-"`
}

// run lists subscriptions.
func (c *subscriptionListCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	all, err := cl.ListSubscriptions(ctx, c.Topic)
	if err != nil {
		return err
	}
	if c.Push {
		all = slices.DeleteFunc(all, func(s *tapedeckv1.Subscription) bool { return s.GetPush() == nil })
	}
	states := subscriptionStates(ctx, cl, all, c.Timeout)
	if p.json {
		list, err := subscriptionListJSON(all, states)
		if err != nil {
			return err
		}
		return p.value(list, "")
	}
	if c.Push {
		return cmp.Or(p.pushSubscriptions(all, states), checkStatesComplete(states))
	}
	rows := make([][]any, 0, len(all))
	for i, s := range all {
		rows = append(rows, []any{s.GetTopic() + "/" + s.GetName(), modeName(s.GetMode()), ago(s.GetAckDeadline()),
			attempts(s.GetMaxDeliveryAttempts()), s.GetDeadLetterTopic(), moment(s.GetCreateTime()), s.GetFilter(),
			states[i].lag, backlogText(states[i].backlog), states[i].state, diagnosisCell(states[i].diagnosis)})
	}
	err = p.table("SUBSCRIPTION MODE ACK-DEADLINE ATTEMPTS DEAD-LETTERS CREATED FILTER LAG BACKLOG STATE DIAGNOSIS",
		rows)
	return cmp.Or(err, checkStatesComplete(states))
}

type subscriptionUpdateCmd struct {
	Flags
	settingsUpdate
	Ref            string         `arg:"" name:"topic/name" help:"Subscription, as TOPIC/NAME."`
	AckDeadline    *time.Duration `help:"Time before an unacknowledged message is redelivered."`
	SessionTimeout *time.Duration `help:"Time before an unresponsive member is removed."`
	Filter         *string        `help:"${new_filter_help}" placeholder:"TEXT" everything:"true"`
	MaxAttempts    *uint32        `help:"Delivery attempts before dead-lettering (0: no limit)." placeholder:"N"`
	DeadLetter     *string        `name:"dead-letter-topic" help:"Topic for dead letters." placeholder:"TOPIC"`
	MinBackoff     *time.Duration `help:"Initial redelivery delay after a nack."`
	MaxBackoff     *time.Duration `help:"Maximum redelivery delay."`
	MemberLimit    *uint32        `help:"Maximum unacknowledged messages per member (0: 10000)." placeholder:"N"`
	Limit          *uint32        `help:"Maximum unacknowledged messages in total (0: no limit)." placeholder:"N"`
	Expire         *time.Duration `help:"Delete the subscription if unused for this long, such as 30d (0: never)."`
	CircuitBreaker *bool          `help:"${circuit_breaker_help}"`
	StuckAfter     *time.Duration `help:"Time without progress that is an alarm (0: 5m)."`
	MaxBacklogWait *time.Duration `help:"Time that a message may wait before that is an alarm (0: remove the setting)."`
	PubsubName     *string        `help:"Name for Pub/Sub clients (empty: none)." placeholder:"NAME" env:"-" clears:""`
	ShareGroup     *string        `help:"Its Kafka share group (empty: none)." placeholder:"GROUP" env:"-" clears:""`
	pushFlags
}

// run changes what flags were given for.
func (c *subscriptionUpdateCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	req := &tapedeckv1.UpdateSubscriptionRequest{
		Filter: c.Filter, DeadLetterTopic: c.DeadLetter, MaxDeliveryAttempts: c.MaxAttempts,
		MaxInFlightPerMember: c.MemberLimit, MaxInFlight: c.Limit,
		AckDeadline: given(c.AckDeadline), SessionTimeout: given(c.SessionTimeout),
		MinBackoff: given(c.MinBackoff), MaxBackoff: given(c.MaxBackoff), ExpireWhenUnusedIn: given(c.Expire),
		CircuitBreaker: c.CircuitBreaker, StuckAfter: given(c.StuckAfter), MaxBacklogWait: given(c.MaxBacklogWait),
		PubsubName: c.PubsubName, DeclaredShareGroup: c.ShareGroup,
	}
	var err error
	if req.Push, err = c.config(); err != nil {
		return err
	}
	if proto.Size(req) == 0 {
		return errors.New("nothing changed: pass a setting, such as --ack-deadline; " +
			"tapedeck help subscription update lists them")
	}
	req.Subscription = c.Ref
	return c.apply(p.std, p, "subscription "+c.Ref,
		func() ([]setting, error) { return subscriptionSettings(ctx, cl, c.Ref) },
		func() (proto.Message, error) {
			if req.DeadLetterTopic != nil || req.MaxDeliveryAttempts != nil { // a limit of 0 removes the topic too
				defer watchLetters(ctx, cl, p.std, c.Ref)()
			}
			resp, err := cl.UpdateSubscription(ctx, req)
			if err == nil {
				warn(p.std, resp.GetWarnings())
				warnOfDeadLetterTopic(ctx, cl, p.std, req.GetDeadLetterTopic())
			}
			return resp, err
		})
}

// warnOfDeadLetterTopic prints the warnings of a dead-letter topic, if one is given and the caller may read them.
func warnOfDeadLetterTopic(ctx context.Context, cl *client.Client, std *cli.Stdio, topic string) {
	if topic == "" {
		return
	}
	if t, err := cl.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: topic}); err == nil {
		warn(std, t.GetWarnings())
	}
}

// given is a flag's duration; nil: it was not given.
func given(d *time.Duration) *durationpb.Duration {
	if d == nil {
		return nil
	}
	return durationpb.New(*d)
}

type subscriptionDeleteCmd struct {
	Flags
	Ref string `arg:"" name:"topic/name" help:"Subscription, as TOPIC/NAME."`
}

// run deletes the subscription.
func (c *subscriptionDeleteCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	defer watchLetters(ctx, cl, p.std, c.Ref)()
	if err := cl.DeleteSubscription(ctx, c.Ref); err != nil {
		return err
	}
	return p.value(struct{}{}, "subscription %s deleted", c.Ref)
}

type subscriptionSeekCmd struct {
	Flags
	Ref        string   `arg:"" name:"topic/name" help:"Subscription, as TOPIC/NAME."`
	Target     string   `arg:"" optional:"" help:"${seek_help}"`
	EventTime  bool     `help:"${event_time_help}" env:"-"`
	Snapshot   string   `help:"Seek to the cursors saved in this snapshot." placeholder:"NAME"`
	Partitions []uint32 `help:"Seek only these partitions." placeholder:"N" env:"-"`
	DryRun     bool     `help:"Show what the seek would skip or replay, and change nothing."`
	Yes        bool     `help:"Skip unread messages without asking." env:"-"`

	onlyBack bool // a cursor that precedes the target stays
}

// run moves the cursors.
func (c *subscriptionSeekCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	if (c.Target == "") == (c.Snapshot == "") {
		return errors.New("pass either a seek target or --snapshot")
	}
	resp, err := c.seek(ctx, cl, p.std)
	if err != nil {
		return err
	}
	return p.proto(resp, func() error {
		rows := make([][]any, 0, len(resp.GetCursors()))
		for _, x := range resp.GetCursors() {
			rows = append(rows, []any{x.GetPartition(), x.GetCursor()})
		}
		return p.table("PARTITION CURSOR", rows)
	})
}

const (
	// A list reads this many subscriptions at a time, and gives each this long.
	concurrentStates = 8
	stateTimeout     = 3 * time.Second
)

type subscriptionState struct {
	lag, state string
	backlog    *tapedeckv1.MessageCount
	diagnosis  *tapedeckv1.Diagnosis
}

// The states in which a subscription's lag is missing, or lacks some partitions.
const (
	stateUnknown = "unknown"
	stateError   = "error"
)

// subscriptionStates reads the state of each subscription. Those that it cannot read within the
// timeout are unknown, so a list still works during an outage.
func subscriptionStates(
	ctx context.Context, cl *client.Client, all []*tapedeckv1.Subscription, timeout time.Duration,
) []subscriptionState {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	states, slots := make([]subscriptionState, len(all)), make(chan struct{}, concurrentStates)
	var running sync.WaitGroup
	for i, s := range all {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, stateTimeout)
			defer cancel()
			ref := s.GetTopic() + "/" + s.GetName()
			status, err := cl.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: ref})
			states[i].lag, states[i].state = stateOf(status)
			states[i].diagnosis = status.GetDiagnosis()
			states[i].backlog = status.GetBacklog()
			if err != nil {
				states[i].diagnosis = &tapedeckv1.Diagnosis{Summary: "The subscription cannot be read: " + err.Error()}
			}
		})
	}
	running.Wait()
	return states
}

// stateOf summarizes a subscription, which is nil if it could not be read.
func stateOf(s *tapedeckv1.GetSubscriptionResponse) (lag, state string) {
	failed := func(p *tapedeckv1.SubscriptionPartition) bool { return p.GetError() != nil }
	stalled := func(m *tapedeckv1.MemberInfo) bool { return m.GetStalledFor() != nil }
	lag = fmt.Sprint(s.GetLag())
	switch {
	case s == nil:
		return "", stateUnknown
	case slices.ContainsFunc(s.GetPartitions(), offsetsUnknown):
		return lag + "+", stateError // that partition's lag may be missing
	case slices.ContainsFunc(s.GetPartitions(), failed):
		return lag, "blocked"
	case s.GetPush() != nil && s.GetPushStatus().GetState() != tapedeckv1.PushState_PUSH_STATE_ACTIVE:
		return lag, "push-" + pushStateText(s.GetPushStatus())
	case slices.ContainsFunc(s.GetMembers(), stalled):
		return lag, "stalled"
	case s.GetDiagnosis().GetAlarm():
		return lag, stateAlarm
	case s.GetPush() != nil:
		return lag, "push-" + pushStateText(s.GetPushStatus())
	case len(s.GetMembers()) == 0:
		return lag, "idle"
	}
	return lag, "active"
}
