package services

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/metrics"
)

// This file finds the alarms of subscriptions, Kafka groups and dead-letter topics. It makes the same calls as
// GetSubscription, ListGroups and GetRedriveState, as the same caller, so the same permissions apply.

const (
	// itemsPerList keeps the shard's step short that copies a page of subscriptions or groups.
	itemsPerList = 1000
	// workersPerLane bounds the requests in progress at one coordinator.
	workersPerLane = 16
	// snapshotPrefix starts the names of the subscriptions that store Pub/Sub snapshots. They have no consumers.
	snapshotPrefix = "_snapshot."
	// deadLetterLossAlarm is how long a loss of dead letters is an alarm, as in the alert TapedeckDeadLettersLost.
	deadLetterLossAlarm = time.Hour
)

// Failures of a verdict.
const (
	coordinatorDown = "a coordinator has no quorum"
	partitionDown   = "a partition has no quorum"
	partitionSlow   = "a partition did not respond in time"
	progressUnknown = "a coordinator has not reported the progress"
)

// surveys has a node's memory of its earlier checks.
type surveys struct{ subscriptions, groups, deadLetters survey }

// consumerCheck is one call's check.
type consumerCheck struct {
	*Dispatcher
	down       outage
	startUntil time.Time     // no request for an item starts later
	patience   time.Duration // of one request
}

// checkConsumers returns within the timeout.
func (d *Dispatcher) checkConsumers(ctx context.Context, down outage, timeout time.Duration) findings {
	if down.metadata {
		return findings{unchecked: []string{
			"Subscriptions, consumer groups and dead letters could not be checked: the cluster's metadata is unavailable."}}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c := consumerCheck{Dispatcher: d, down: down, startUntil: time.Now().Add(timeout / 2), patience: timeout / 3}

	var all, groups, letters findings
	var checking sync.WaitGroup
	checking.Go(func() { groups = c.checkGroups(ctx) })
	if subscriptions, err := c.listSubscriptions(ctx); err != nil {
		all.unchecked = []string{"Subscriptions and dead letters could not be checked: " + text(err.Message) + "."}
	} else {
		letterTopics := map[string]bool{}
		for _, s := range subscriptions {
			if s.deadLetterTopic != "" {
				letterTopics[s.deadLetterTopic] = true
			}
		}
		checking.Go(func() { letters = c.checkDeadLetters(ctx, slices.Sorted(maps.Keys(letterTopics))) })
		all = c.checkSubscriptions(ctx, subscriptions)
	}
	checking.Wait()
	all.add(groups)
	all.add(letters)
	return all
}

func (c consumerCheck) ask(ctx context.Context, request call.Client) (call.ClientResult, *model.Error) {
	ctx, cancel := context.WithTimeout(ctx, c.patience)
	defer cancel()
	return c.Call(ctx, request, 0)
}

// verdictOfError takes an item that does not exist for one without an alarm.
func verdictOfError(err *model.Error) verdict {
	if err.Code == model.NotFound {
		return verdict{}
	}
	return verdict{failure: text(err.Message)}
}

// listedSubscription has what a check needs of a definition.
type listedSubscription struct {
	id              model.SubscriptionID
	coordinator     model.GroupID
	ref             string
	topic           string // its current name
	deadLetterTopic string
}

func (c consumerCheck) listSubscriptions(ctx context.Context) (listed []listedSubscription, _ *model.Error) {
	page := call.CatalogPage[model.Subscription]{Order: subscriptionsByName{}, Limit: itemsPerList}
	for {
		result, err := c.ask(ctx, &call.ListSubscriptions{Page: page})
		if err != nil {
			return nil, err
		}
		found := result.(*call.ListSubscriptionsResult).Subscriptions
		for i := range found {
			if s := &found[i]; !strings.HasPrefix(s.Name, snapshotPrefix) {
				listed = append(listed, listedSubscription{id: s.ID, coordinator: s.Coordinator, ref: s.Ref(),
					topic: cmp.Or(s.DetachedTopic, s.TopicName), deadLetterTopic: s.Settings.DeadLetterTopic})
			}
		}
		if len(found) < itemsPerList {
			return listed, nil
		}
		page.After = subscriptionsByName{}.Key(&found[len(found)-1])
	}
}

func (c consumerCheck) checkSubscriptions(ctx context.Context, all []listedSubscription) findings {
	byCoordinator := map[model.GroupID][]listedSubscription{}
	for _, s := range all {
		byCoordinator[s.coordinator] = append(byCoordinator[s.coordinator], s)
	}
	var lanes []*lane
	for _, id := range slices.Sorted(maps.Keys(byCoordinator)) {
		list := byCoordinator[id]
		l := &lane{workers: workersPerLane, perCall: 1, check: func(items []int) []verdict {
			return []verdict{c.checkSubscription(ctx, list[items[0]])}
		}}
		for _, s := range list {
			l.keys = append(l.keys, fmt.Sprint(s.id))
		}
		lanes = append(lanes, l)
	}
	return c.surveys.subscriptions.run("subscription", lanes, c.startUntil)
}

func (c consumerCheck) checkSubscription(ctx context.Context, s listedSubscription) verdict {
	switch {
	case c.down.coordinators[uint64(s.coordinator)]:
		return verdict{failure: coordinatorDown}
	case c.down.topics[s.topic]:
		return verdict{failure: partitionDown}
	}
	began := time.Now()
	result, err := c.ask(ctx, &call.GetSubscription{Subscription: s.ref})
	if err != nil {
		return verdictOfError(err)
	}
	r := result.(*call.GetSubscriptionResult)
	// Shortly before a request's deadline, the gateway gives each partition that has not responded an error.
	// On a busy node, that would raise an alarm for a healthy subscription.
	wasCutShort := time.Since(began) > c.patience/4*3
	if wasCutShort && slices.ContainsFunc(r.Partitions, func(p call.SubscriptionPartition) bool { return p.Err != nil }) {
		return verdict{failure: partitionSlow}
	}

	out := &tapedeckv1.GetSubscriptionResponse{Diagnosis: fromDiagnosis(diagnosis.Of(r))}
	if out.GetDiagnosis().GetAlarm() { // a refusal only explains an alarm
		c.describeRefusals(ctx, r, out)
	}
	c.describePush(ctx, r, out)
	found := out.GetDiagnosis()
	switch {
	case found.GetAlarm():
		alarm := alarmOf(tapedeckv1.AlarmKind_ALARM_KIND_SUBSCRIPTION, found, r.Description.Unhandled.Losses)
		alarm.Subscription = s.ref
		return verdict{alarms: []*tapedeckv1.Alarm{alarm}}
	case out.GetPushStatus() != nil && out.GetPushStatus().GetState() == tapedeckv1.PushState_PUSH_STATE_UNSPECIFIED:
		return verdict{failure: out.GetPushStatus().GetReason()}
	case found.GetCause() == tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_UNSPECIFIED && !r.Description.Health.Known():
		return verdict{failure: progressUnknown}
	}
	return verdict{}
}

// alarmOf ranks a diagnosis by its loss if it has one, whatever has caused that.
func alarmOf(kind tapedeckv1.AlarmKind, d *tapedeckv1.Diagnosis, losses call.LostMessages) *tapedeckv1.Alarm {
	cause := d.GetCause()
	if diagnosis.IsRecentLoss(losses) {
		cause = tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_LOST
	}
	name := strings.ReplaceAll(diagnosis.Cause(cause).String(), "_", " ")
	title := strings.ToUpper(name[:1]) + name[1:]
	if cause == tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_UNSPECIFIED {
		title = "Cause unknown"
	}
	return &tapedeckv1.Alarm{Kind: kind, Title: title, Summary: d.GetSummary(), Advice: d.GetAdvice(), Cause: cause}
}

func (c consumerCheck) checkGroups(ctx context.Context) findings {
	groups, err := c.listGroups(ctx)
	if err != nil {
		return findings{unchecked: []string{"Consumer groups could not be checked: " + text(err.Message) + "."}}
	}
	// Groups often share topics, so a page of them needs few requests. Each step makes its requests in parallel.
	l := &lane{workers: 2, perCall: maxGroupPage, check: func(items []int) []verdict {
		page := make([]call.GroupSummary, len(items))
		for i, item := range items {
			page[i] = groups[item]
		}
		return c.checkGroupPage(ctx, page)
	}}
	for _, g := range groups {
		l.keys = append(l.keys, g.Name)
	}
	return c.surveys.groups.run("consumer group", []*lane{l}, c.startUntil)
}

func (c consumerCheck) listGroups(ctx context.Context) (groups []call.GroupSummary, _ *model.Error) {
	if len(c.down.coordinators) > 0 { // a list needs all of them
		return nil, model.Errorf(model.Unavailable, coordinatorDown)
	}
	for after := ""; ; after = groups[len(groups)-1].Name {
		result, err := c.ask(ctx, &call.ListGroupPage{After: after, Limit: itemsPerList})
		if err != nil {
			return nil, err
		}
		page := result.(*call.GroupList).Groups
		groups = append(groups, page...)
		if len(page) < itemsPerList {
			return groups, nil
		}
	}
}

func (c consumerCheck) checkGroupPage(ctx context.Context, page []call.GroupSummary) []verdict {
	verdicts := make([]verdict, len(page))
	asking, cancel := context.WithTimeout(ctx, c.patience)
	defer cancel()
	described, errs := metrics.DescribeGroup(asking, c.Call, page)
	var available []*call.GroupDescription
	for i, d := range described {
		switch {
		case errs[i] != nil:
			verdicts[i] = verdictOfError(errs[i])
			described[i] = nil
		case slices.ContainsFunc(d.Partitions, func(p call.GroupPartition) bool { return c.down.topics[p.Topic] }):
			verdicts[i] = verdict{failure: partitionDown}
			described[i] = nil
		default:
			available = append(available, d)
		}
	}
	_ = metrics.LocateGroup(asking, c.Call, available) // the partitions have the errors
	deadline, _ := asking.Deadline()
	wasCutShort := time.Until(deadline) < c.patience/4 // as in checkSubscription
	metrics.MeasureGroups(ctx, c.Call, available)
	for i, d := range described {
		if d != nil {
			verdicts[i] = c.judgeGroup(ctx, d, wasCutShort)
		}
	}
	return verdicts
}

func (c consumerCheck) judgeGroup(ctx context.Context, d *call.GroupDescription, wasCutShort bool) verdict {
	lacksAge := func(p call.GroupPartition) bool {
		lag, _ := p.Lag()
		return lag > 0 && p.Backlog.OldestTime == 0
	}
	hasOffset := func(p call.GroupPartition) bool { return p.Offset >= 0 }
	switch {
	case wasCutShort && slices.ContainsFunc(d.Partitions, func(p call.GroupPartition) bool { return p.Err != nil }):
		return verdict{failure: partitionSlow}
	case diagnosis.OfGroup(d).Alarm:
		found := groupService{c.Dispatcher}.describeGroup(ctx, d).GetGroup().GetDiagnosis()
		alarm := alarmOf(tapedeckv1.AlarmKind_ALARM_KIND_CONSUMER_GROUP, found, d.Losses)
		alarm.ConsumerGroup = d.Name
		return verdict{alarms: []*tapedeckv1.Alarm{alarm}}
	case d.Type == call.GroupShare: // its subscriptions are checked
	case diagnosis.OfGroup(d).Cause == diagnosis.Unknown && !slices.ContainsFunc(d.Partitions, hasOffset):
		// Its consumers may have died or hung at their first record.
		return verdict{failure: fmt.Sprintf("group %q has committed nothing", text(d.Name))}
	case slices.ContainsFunc(d.Partitions, lacksAge):
		return verdict{failure: "the age of a backlog is unknown"}
	}
	return verdict{}
}

func (c consumerCheck) checkDeadLetters(ctx context.Context, topics []string) findings {
	l := &lane{keys: topics, workers: workersPerLane, perCall: 1, check: func(items []int) []verdict {
		topic := topics[items[0]]
		if c.down.topics[topic] {
			return []verdict{{failure: partitionDown}}
		}
		result, err := c.ask(ctx, &call.GetRedrive{Topic: topic})
		if err != nil {
			return []verdict{verdictOfError(err)}
		}
		return []verdict{{alarms: deadLetterAlarms(topic, &result.(*call.GetRedriveResult).Backlog, time.Now())}}
	}}
	return c.surveys.deadLetters.run("dead-letter topic", []*lane{l}, c.startUntil)
}

func deadLetterAlarms(topic string, b *call.DeadLetterBacklog, now time.Time) (alarms []*tapedeckv1.Alarm) {
	letters := func(n uint64) string {
		if b.AtMost {
			return "at most " + countOf(n, "dead letter")
		}
		return countOf(n, "dead letter")
	}
	sinceLoss := max(0, now.Sub(time.Unix(0, int64(b.LastLoss))))
	if b.Lost > 0 && sinceLoss < deadLetterLossAlarm {
		alarms = append(alarms, &tapedeckv1.Alarm{Kind: tapedeckv1.AlarmKind_ALARM_KIND_DEAD_LETTERS_LOST,
			Title: "Dead letters lost", DeadLetterTopic: topic,
			Summary: fmt.Sprintf("Retention has deleted %s that waited, the last %v ago.", letters(b.Lost),
				sinceLoss.Round(time.Second)),
			Advice: "Redrive or dismiss dead letters sooner, or raise the topic's retention."})
	}
	if b.Waiting > 0 {
		alarms = append(alarms, &tapedeckv1.Alarm{Kind: tapedeckv1.AlarmKind_ALARM_KIND_DEAD_LETTERS_WAITING,
			Title: "Dead letters waiting", DeadLetterTopic: topic,
			Summary: fmt.Sprintf("It holds %s to redrive or dismiss. The oldest has used %d%% of the retention.",
				letters(b.Waiting), b.RetentionUsedPermille/10),
			Advice: "`tapedeck dlq list " + topic + "` shows why they failed."})
	}
	return alarms
}
