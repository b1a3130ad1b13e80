package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

const (
	// A list reads this many subscriptions at a time, and gives each this long.
	concurrentStates = 8
	stateTimeout     = 3 * time.Second
)

type subscriptionState struct{ lag, state string }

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
			status, _ := cl.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: ref})
			states[i] = stateOf(status)
		})
	}
	running.Wait()
	return states
}

// stateOf summarizes a subscription, which is nil if it could not be read.
func stateOf(s *tapedeckv1.GetSubscriptionResponse) subscriptionState {
	failed := func(p *tapedeckv1.SubscriptionPartition) bool { return p.GetError() != nil }
	stalled := func(m *tapedeckv1.MemberInfo) bool { return m.GetStalledFor() != nil }
	lag := fmt.Sprint(s.GetLag())
	switch {
	case s == nil:
		return subscriptionState{"", "unknown"}
	case slices.ContainsFunc(s.GetPartitions(), failed):
		return subscriptionState{lag + "+", "error"} // that partition's lag may be missing
	case slices.ContainsFunc(s.GetMembers(), stalled):
		return subscriptionState{lag, "stalled"}
	case len(s.GetMembers()) == 0:
		return subscriptionState{lag, "idle"}
	}
	return subscriptionState{lag, "active"}
}
