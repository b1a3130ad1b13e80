package apptest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim"
	"github.com/tapedeck/tapedeck/sim/internal/testrun"
)

// check reads all logs and cursors from the healed cluster and verifies the history against them.
func (c *Cluster) check() {
	r := c.history
	r.close()
	r.fitToRun(r.calls.History.Ops)
	s := newScope(r.calls.History.Ops, r.changed)
	r.checked = &checker.History{Ops: s.filter(r.calls.History.Ops)}
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	if err := retry(ctx, func() (err error) {
		r.final, err = c.readFinal(ctx, s)
		return err
	}); err != nil {
		c.fail(sim.LivenessBroken, "the cluster is not readable %v after healing: %v", recoveryTimeout, err)
		return
	}
	r.markRedriven(s)
	report := checker.Check(r.checked, r.final)
	report.Verdicts = slices.DeleteFunc(report.Verdicts, func(v checker.Verdict) bool { return s.skipped[v.Name] != "" })
	if allAreExcluded := len(r.final.Logs) == 0 && len(s.excluded) > 0; allAreExcluded && report.Result() == checker.OK {
		report.Verdicts = nil
	}
	switch c.verdicts = report; report.Result() {
	case checker.OK:
		testrun.Printf(c.t, "broker: %s", report.Line())
	case checker.Failed:
		c.fail(sim.SafetyBroken, "the history violates the broker's guarantees: %s", report)
	default:
		c.fail(sim.Undecided, "the history cannot be checked: %s", report)
	}
	c.checkHandlers(s, r.final)
	for _, verdict := range report.Failures() {
		for _, i := range verdict.Ops {
			for _, m := range messagesOf(&r.checked.Ops[i]) {
				c.explain(m)
			}
		}
	}
	// These concern the broker, so the author of the test cannot act on them. Only --json reports them.
	for _, reasons := range []map[string]string{s.excluded, s.skipped} {
		for _, name := range slices.Sorted(maps.Keys(reasons)) {
			c.notChecked = append(c.notChecked, fmt.Sprintf("%s (%s)", name, reasons[name]))
		}
	}
}

func (c *Cluster) readFinal(ctx context.Context, s scope) (checker.Final, error) {
	final := checker.Final{Drained: true}
	// Cursors come first, so that the logs hold the dead letters of all messages below them.
	subscriptions, err := c.admin.ListSubscriptions(ctx, "")
	if err != nil {
		return final, err
	}
	for _, subscription := range subscriptions {
		if name := subscription.GetTopic() + "/" + subscription.GetName(); s.covers(name) {
			state, _, err := c.readCursors(ctx, name)
			if err != nil {
				return final, err
			}
			final.Subscriptions = append(final.Subscriptions, state)
		}
	}
	topics, err := c.admin.ListTopics(ctx)
	if err != nil {
		return final, err
	}
	for _, topic := range topics {
		for p := uint32(0); p < topic.GetPartitions() && s.covers(topic.GetName()); p++ {
			log, err := c.readLog(ctx, topic.GetName(), p)
			if err != nil {
				return final, err
			}
			final.Logs = append(final.Logs, log)
			final.Drained = final.Drained && drained(log, final.Subscriptions)
		}
	}
	return final, nil
}

// drained reports whether every subscription of the log's topic has reached its end.
func drained(log checker.FinalLog, subscriptions []checker.FinalSubscription) bool {
	end := checker.Cursor{Partition: log.Partition, Offset: log.HighWatermark}
	return !slices.ContainsFunc(subscriptions, func(s checker.FinalSubscription) bool {
		return strings.HasPrefix(s.Subscription, log.Topic+"/") && !slices.Contains(s.Partitions, end)
	})
}

func (c *Cluster) readCursors(ctx context.Context, name string) (s checker.FinalSubscription, lag uint64, err error) {
	info, err := c.admin.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: name})
	s = checker.FinalSubscription{Subscription: name, Discarded: info.GetDiscarded()}
	for _, p := range info.GetPartitions() {
		// A partition at a delivery limit reports that as an error, with a valid cursor.
		if e := p.GetError(); e != nil && model.Code(e.GetCode()) != model.ResourceExhausted {
			return s, 0, fmt.Errorf("partition %d: %s", p.GetPartition(), p.GetError().GetMessage())
		}
		lag += p.GetLag()
		s.Partitions = append(s.Partitions,
			checker.Cursor{Partition: model.Partition(p.GetPartition()), Offset: model.Offset(p.GetCursor())})
	}
	return s, lag, err
}

func (c *Cluster) readLog(ctx context.Context, topic string, partition uint32) (checker.FinalLog, error) {
	log := checker.FinalLog{Topic: topic, Partition: model.Partition(partition)}
	for offset := uint64(0); ; {
		page, err := c.admin.Fetch(ctx, client.FetchRequest{Topic: topic, Partition: partition, Offset: offset,
			PrivateCopies: true})
		if e, ok := errors.AsType[*client.Error](err); ok && e.Reason == client.ReasonOffsetTooOld && e.Start > offset {
			offset, log.LogStart, log.Messages = e.Start, model.Offset(e.Start), nil
			continue
		} else if err != nil {
			return log, fmt.Errorf("read %s/%d: %w", topic, partition, err)
		}
		for _, m := range page.Messages {
			log.Messages = append(log.Messages, checker.LogMessage{Offset: model.Offset(m.Offset),
				Payload: xxhash.Sum64(identity(m.Key, m.Payload)), AppendTime: model.Wall(m.AppendTime.UnixNano())})
		}
		if offset, log.HighWatermark = page.Next, model.Offset(page.HighWatermark); offset >= page.HighWatermark {
			return log, nil
		}
	}
}
