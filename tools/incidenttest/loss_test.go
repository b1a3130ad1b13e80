//go:build integration

package incidenttest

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

// TestIntegrationLoss lets retention delete messages that nobody has read.
func TestIntegrationLoss(t *testing.T) {
	s := startSite(t)
	topic := s.createTopic(t, "jobs")
	readers := newConsumer(t, s, golang)
	unused := readers.subscribe(t, topic.name, "unused", ordered)
	var late []*subscription
	for _, m := range allModes {
		late = append(late, readers.subscribe(t, topic.name, fmt.Sprint("late-", m), m))
	}
	held := readers.subscribe(t, topic.name, "held", shared)
	held.cli("pause", "")
	held.consume(succeed)
	healthy := readers.subscribe(t, topic.name, "healthy", shared)
	healthy.consume(succeed)
	s.commit(t, func(uint32) uint64 { return 0 })

	topic.publish(unreadMessages)
	check(t, topic.producer.Flush(t.Context()))
	eventually(t, patience, func() error { return errors.Join(unused.hasBacklog(unreadMessages), healthy.hasBacklog(0)) })
	must(s.admin.UpdateTopic(t.Context(),
		&tapedeckv1.UpdateTopicRequest{Topic: topic.name, RetentionTime: &durationpb.Duration{Seconds: 1},
			Force: true}))(t)

	// Only the logs are read here, to show that the losses are found without a request.
	eventually(t, patience, func() error { return s.hasLogged(t, "subscription "+unused.ref, `consumer group "etl"`) })
	for _, sub := range late {
		sub.expectSkipped()
	}
	ends := must(unused.describe())(t).GetPartitions()
	s.commit(t, func(p uint32) uint64 { return ends[p].GetHighWatermark() }) // as auto.offset.reset does

	for _, sub := range append(late, unused, held) {
		eventually(t, patience, func() error {
			state, err := sub.describe()
			return errors.Join(err, checkLost(sub.ref, state.GetLosses(), state.GetDiagnosis(), false), sub.hasBacklog(0))
		})
	}
	eventually(t, patience, func() error {
		state, err := s.admin.GetGroup(t.Context(), "etl")
		return errors.Join(err, checkLost("etl", state.GetGroup().GetLosses(), state.GetGroup().GetDiagnosis(), true))
	})
	eventually(t, slack, func() error {
		return s.hasSamples(t,
			`tapedeck_subscription_lost_total{subscription="jobs/unused"} 1000`,
			`tapedeck_subscription_recent_loss{subscription="jobs/unused"} 1`,
			`tapedeck_subscription_backlog{subscription="jobs/unused"} 0`,
			`tapedeck_subscription_lost_total{subscription="jobs/healthy"} 0`,
			`tapedeck_subscription_recent_loss{subscription="jobs/healthy"} 0`,
			`tapedeck_consumer_group_lost_total{group="etl"} 1000`,
			`tapedeck_consumer_group_recent_loss{group="etl"} 1`)
	})
	saveScreenshot(t, startBrowser(t), s.cluster.Nodes[0], unused.ref, "lost-messages")
}

// commit sets the offsets of the consumer group etl.
func (s *site) commit(t *testing.T, offsetOf func(partition uint32) uint64) {
	request := &tapedeckv1.SetGroupOffsetsRequest{Group: "etl", Topic: "jobs"}
	for p := range uint32(partitions) {
		request.Offsets = append(request.Offsets, &tapedeckv1.SeekOffset{Partition: p, Offset: offsetOf(p)})
	}
	check(t, s.admin.SetGroupOffsets(t.Context(), request))
}

func (s *subscription) hasBacklog(want uint64) error {
	state, err := s.describe()
	if got := state.GetBacklog(); err == nil && (got == nil || got.GetCount() != want || got.GetAtMost()) {
		return fmt.Errorf("%s has the backlog {%v}, want %d", s.ref, got, want)
	}
	return err
}

// expectSkipped starts a consumer, which must be told of every deleted message.
func (s *subscription) expectSkipped() {
	var skipped atomic.Uint64
	count := client.WithSkipped(func(_ uint32, from, to uint64) { skipped.Add(to - from) })
	subscriber := must(s.admin.Subscribe(s.t.Context(), s.ref, count))(s.t)
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() {
		_ = subscriber.Run(ctx, func(context.Context, *client.Message) error { return nil }) // it ends with ctx
	})
	eventually(s.t, patience, func() error {
		if got := skipped.Load(); got != unreadMessages {
			return fmt.Errorf("the consumer of %s was told of %d skipped messages", s.ref, got)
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

func (s *site) hasSamples(t *testing.T, samples ...string) error {
	var all string
	for _, n := range s.cluster.Nodes {
		text, err := s.admin.Metrics(t.Context(), n.Address)
		if err != nil {
			return err
		}
		all += nodeLabel.ReplaceAllString(text, "")
	}
	for _, sample := range samples {
		if !strings.Contains(all, sample+"\n") {
			return fmt.Errorf("no node reports %s", sample)
		}
	}
	return nil
}
