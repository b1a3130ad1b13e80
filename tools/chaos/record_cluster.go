package main

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/callhistory"
)

// recordedCluster implements callhistory.Cluster for the processes of a run. Its methods require the recorder's lock.
type recordedCluster struct{ *recorder }

func (c recordedCluster) Now() checker.Moment { return c.elapsed() }

func (c recordedCluster) Decode(v batch.View) ([]batch.Message, error) {
	messages, err := v.Messages(nil)
	if err != nil && c.strange == nil {
		c.strange = fmt.Errorf("a batch cannot be read: %w", err)
	}
	return messages, err
}

func (recordedCluster) Tag(m *batch.Message) string {
	for _, a := range m.Attributes {
		if a.Name == tagAttribute {
			return a.Value
		}
	}
	return ""
}

// KeyHash promises none, because an earlier release may have created the topic.
func (recordedCluster) KeyHash(string) (model.KeyHash, bool) { return 0, false }

// RetentionIsFixed is false because requestOf ignores updates of a topic. MinRetention therefore knows no bound.
func (recordedCluster) RetentionIsFixed() bool { return false }

func (recordedCluster) Compacts(string) bool { return false }

func (recordedCluster) MinRetention(*call.CreateTopic) checker.Moment { return 0 }

// MinDelay knows no bound, because the load asks for no delay.
func (recordedCluster) MinDelay(time.Duration) checker.Moment { return 0 }

// Subscription does not promise an isolated last attempt, because the nodes may run an earlier release.
func (recordedCluster) Subscription(s *model.SubscriptionSettings) callhistory.Guarantees {
	var g callhistory.Guarantees
	if s.Mode == model.ModeShared {
		// This is shorter than the ack deadline. It needs no margin, because the nodes share this machine's clock.
		g.MinLease = checker.Moment(sessionTimeout)
	}
	if s.Filter == wantedFilter {
		g.Tag = tagWanted
	}
	return g
}
