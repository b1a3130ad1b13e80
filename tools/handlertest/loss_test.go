//go:build integration

package handlertest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

const unreadMessages = 1000

// loseUnreadMessages lets retention delete messages that nobody has read.
func loseUnreadMessages(c *testCase) {
	t := c.t
	c.create(setup{})
	unused := c.subscription
	var late []*subscription
	for _, v := range only(golang, allModes...) {
		late = append(late, c.subscribe("late-"+v.mode, v))
	}
	held := c.subscribe("held", variant{golang, shared})
	held.cli("pause", "")
	held.start(settings{Concurrency: defaultPartitions}, succeed)
	healthy := c.subscribe("healthy", variant{golang, shared})
	healthy.start(settings{Concurrency: defaultPartitions}, succeed)
	c.commit(func(uint32) uint64 { return 0 })

	c.publishBacklog(good, unreadMessages, defaultKeys)
	c.eventually(patience, func() error { return errors.Join(unused.hasBacklog(unreadMessages), healthy.hasBacklog(0)) })
	must(c.admin.UpdateTopic(t.Context(),
		&tapedeckv1.UpdateTopicRequest{Topic: c.name, RetentionTime: &durationpb.Duration{Seconds: 1},
			Force: true}))(t)

	// Only the logs are read here, to show that the losses are found without a request.
	c.eventually(patience, func() error { return c.hasLogged(t, "subscription "+unused.ref(), `consumer group "etl"`) })
	for _, sub := range late {
		sub.expectSkipped()
	}
	ends := must(unused.describe())(t).GetPartitions()
	c.commit(func(p uint32) uint64 { return ends[p].GetHighWatermark() }) // as auto.offset.reset does

	for _, sub := range append(late, unused, held) {
		c.eventually(patience, func() error {
			state, err := sub.describe()
			return errors.Join(err, checkLost(sub.ref(), state.GetLosses(), state.GetDiagnosis(), false), sub.hasBacklog(0))
		})
	}
	c.eventually(patience, func() error {
		state, err := c.admin.GetGroup(t.Context(), "etl")
		return errors.Join(err, checkLost("etl", state.GetGroup().GetLosses(), state.GetGroup().GetDiagnosis(), true))
	})
	c.eventually(slack, func() error {
		return c.hasSamples(
			`tapedeck_subscription_lost_total{subscription="`+unused.ref()+`"} 1000`,
			`tapedeck_subscription_recent_loss{subscription="`+unused.ref()+`"} 1`,
			`tapedeck_subscription_backlog{subscription="`+unused.ref()+`"} 0`,
			`tapedeck_subscription_lost_total{subscription="`+healthy.ref()+`"} 0`,
			`tapedeck_subscription_recent_loss{subscription="`+healthy.ref()+`"} 0`,
			`tapedeck_consumer_group_lost_total{group="etl"} 1000`,
			`tapedeck_consumer_group_recent_loss{group="etl"} 1`)
	})
	c.subscriptions = nil // the judge has no log to compare their calls with
}

// commit sets the offsets of the consumer group etl.
func (c *testCase) commit(offsetOf func(partition uint32) uint64) {
	request := &tapedeckv1.SetGroupOffsetsRequest{Group: "etl", Topic: c.name}
	for p := range c.partitions {
		request.Offsets = append(request.Offsets, &tapedeckv1.SeekOffset{Partition: p, Offset: offsetOf(p)})
	}
	check(c.t, c.admin.SetGroupOffsets(c.t.Context(), request))
}

func (s *subscription) hasBacklog(want uint64) error {
	state, err := s.describe()
	if got := state.GetBacklog(); err == nil && (got == nil || got.GetCount() != want || got.GetAtMost()) {
		return fmt.Errorf("%s has the backlog {%v}, want %d", s.ref(), got, want)
	}
	return err
}

// expectSkipped starts a consumer, which must be told of every deleted message.
func (s *subscription) expectSkipped() {
	var skipped atomic.Uint64
	count := client.WithSkipped(func(_ uint32, from, to uint64) { skipped.Add(to - from) })
	subscriber := must(s.admin.Subscribe(s.t.Context(), s.ref(), count))(s.t)
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() {
		_ = subscriber.Run(ctx, func(context.Context, *client.Message) error { return nil }) // it ends with ctx
	})
	s.eventually(patience, func() error {
		if got := skipped.Load(); got != unreadMessages {
			return fmt.Errorf("the consumer of %s was told of %d skipped messages", s.ref(), got)
		}
		return nil
	})
}

func checkLost(reader string, losses *tapedeckv1.LostMessages, d *tapedeckv1.Diagnosis, atMost bool) error {
	if losses.GetCount() != unreadMessages || losses.GetAtMost() != atMost || causeOf(d) != "lost" || !d.GetAlarm() {
		return fmt.Errorf("%s has the losses {%v} and the diagnosis {%v}", reader, losses, d)
	}
	return nil
}

func (s *site) hasLogged(t *testing.T, readers ...string) error {
	var logs string
	for _, n := range s.cluster.Nodes {
		text := must(os.ReadFile(filepath.Join(s.cluster.Dir, n.ID+".log")))(t)
		logs += strings.ReplaceAll(string(text), `\"`, `"`)
	}
	for _, reader := range readers {
		if !strings.Contains(logs, reader+" has lost messages") {
			return fmt.Errorf("no node has logged a loss of %s", reader)
		}
	}
	return nil
}

var nodeLabel = regexp.MustCompile(`,node="\w+"|node="\w+",`)

func (c *testCase) hasSamples(samples ...string) error {
	all, err := c.metrics(c.t.Context())
	if err != nil {
		return err
	}
	all = nodeLabel.ReplaceAllString(all, "")
	for _, sample := range samples {
		if !strings.Contains(all, sample+"\n") {
			return fmt.Errorf("no node reports %s", sample)
		}
	}
	return nil
}
