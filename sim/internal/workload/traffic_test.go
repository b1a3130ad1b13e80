package workload

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/sim/internal/config"
)

// If a read returns one message and takes two slow round trips, a consumer can follow only a few messages a second.
func TestTheFinalTrafficFitsSmallReadsOnASlowNetwork(t *testing.T) {
	o := config.Light(time.Second)
	o.Liveness = 15 * time.Second
	o.Topics[0].Partitions = 1
	o.Limits.StepBytes = 1
	o.Network.MinDelay = 30 * time.Millisecond
	o.Network.MaxDelay = 40 * time.Millisecond
	o.Nodes = 7 // so that some consumers use a node without a replica
	o.Load.Subscriptions = 3
	o.Load.Minority = config.MinorityWrongClock
	if res := Run(o, nil); res.Exit != Passed {
		t.Error(res.Why)
	}
}

// A subscription at its in-flight limit gets more messages only after an ack, so the round trips bound its rate.
func TestTheFinalTrafficFitsInFlightLimitsOnASlowNetwork(t *testing.T) {
	for name, work := range map[string]config.WorkOptions{
		"ordered member":      {Consumers: 1, MemberLimit: 1},
		"shared subscription": {Consumers: 1, Shared: true, MemberLimit: 20, Limit: 1},
	} {
		t.Run(name, func(t *testing.T) {
			o := config.Light(time.Second)
			o.Liveness = 15 * time.Second
			o.Topics[0].Partitions = 1
			o.Network.MinDelay = 20 * time.Millisecond
			o.Network.MaxDelay = 30 * time.Millisecond
			o.Work = []config.WorkOptions{work}
			o.Load.Minority = config.MinorityDown
			if res := Run(o, nil); res.Exit != Passed {
				t.Error(res.Why)
			}
		})
	}
}
