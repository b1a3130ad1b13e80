package workload

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

const (
	// openCalls is longer than any client's call is pursued after its client gave up.
	openCalls = 8 * time.Second
	// underway is longer than a healed cluster takes to carry and commit what was sent.
	underway = 1500 * time.Millisecond
)

// liveness requires that everything succeeds once the faults are healed, although one node fails again and stays so.
func (r *Runner) liveness() string {
	if stuck := r.inOrder(r.checkFlagMistake, r.awaiting(r.restless)); stuck != "" {
		return stuck
	}
	// A run either times a failover on the drained cluster, or drains it without the minority.
	timesFailover := r.World.Opts.Load.Brief == 0 && !r.throttlesLeases()
	if !timesFailover {
		r.failMinority()
	}
	if stuck := r.inOrder(r.awaiting(r.unpublished), r.compactUnderWrites); stuck != "" {
		return stuck
	}
	c := r.newAdmin("final")
	if stuck := r.drainClients(c); stuck != "" {
		return stuck
	}
	if timesFailover {
		if stuck := r.underTraffic(c, r.losesOne); stuck != "" {
			return stuck
		}
		if stuck := r.failMinorityWhenWhole(); stuck != "" {
			return stuck
		}
	}
	if r.minority.node != nil {
		if stuck := r.underTraffic(c, r.flowsBesideMinority); stuck != "" {
			return stuck
		}
	}
	if r.World.Opts.Limits.ScrubBytes > 0 { // at the default rate, a pass ends before any load can delay it
		if stuck := r.underTraffic(c, r.scrubsUnderTraffic); stuck != "" {
			return stuck
		}
	}
	stuck := r.inOrder(r.endPushOutage, r.drainPush, r.drainPubSub, r.drainShare, r.checkDrainedDiagnoses,
		func() string { return r.drainTails(c) },
		func() string { return r.checkFinalLogs(c) }, r.deleteShareGroup, r.awaitBackgroundJobs, r.mendMinority,
		r.checkLosses, r.awaiting(r.World.Diverging), r.checkIdle, r.checkNoAlarm)
	if stuck != "" {
		return stuck
	}
	return r.inOrder(r.restoreDrill, r.loseObjectsOnDisk)
}

// throttlesLeases reports whether a coordinator has so little room for proposals that steady acks can keep out the
// larger entry of a pull. Such a run says nothing about the time of a failover.
func (r *Runner) throttlesLeases() bool {
	limit := r.World.Opts.Limits.UncommittedBytes
	return r.World.Excused(world.LeasesAreThrottled, limit > 0 && limit < 1<<10)
}

func (r *Runner) checkLosses() string {
	return r.require(world.EveryLossReported, r.World.UnreportedLoss)
}

// awaiting returns a step that waits until nothing is missing.
func (r *Runner) awaiting(missing func() string) func() string {
	return func() string { return r.Eventually(r.World.Opts.Liveness, missing) }
}

func (r *Runner) failMinorityWhenWhole() (stuck string) {
	if r.World.Opts.Load.Minority == 0 {
		return ""
	}
	if stuck = r.awaiting(r.restless)(); stuck == "" {
		r.failMinority()
	}
	return stuck
}

// drainClients waits until the work that was begun under faults is done.
func (r *Runner) drainClients(c *Client) string {
	if stuck := r.drainScheduled(c); stuck != "" {
		return stuck
	}
	// A publish whose client gave up may still be on its way through a gateway:
	// only when those are over does lag 0 stay what it was.
	r.awaitPublishes()
	stuck := r.inOrder(func() string { return r.drainRedrives(c) }, r.awaiting(r.undrained(c)), r.drainGroup)
	if stuck == "" {
		r.checkKafkaLeaders(r.downNode())
	}
	return stuck
}

// underTraffic runs a step that publishes, and drains the subscriptions again.
func (r *Runner) underTraffic(c *Client, step func() string) string {
	if stuck := step(); stuck != "" {
		return stuck
	}
	r.awaitPublishes() // a node that was paused handles its queued publishes only now
	return r.awaiting(r.undrained(c))()
}

// checkFinalLogs stops the consumers, reads the logs, and compares them with what each kind of client knows.
func (r *Runner) checkFinalLogs(c *Client) string {
	r.Final.Drained = r.World.Broken == nil
	for _, k := range r.consumers {
		if !k.dead {
			k.session.Leave(k.now())
			k.pump()
		}
	}
	if stuck := r.awaitCompacted(); stuck != "" {
		return stuck
	}
	// The checker takes a later read that compaction has changed for a gap, so this precedes the final logs.
	if stuck := r.checkLookups(int(r.World.Opts.Topics[0].Partitions)); stuck != "" {
		return stuck
	}
	if stuck := r.ReadBack(c); stuck != "" {
		return stuck
	}
	r.checkAppendTimes()
	r.checkPushed()
	r.checkSubscribed()
	r.checkTails()
	r.checkKafka()
	r.checkScheduled()
	r.checkCompacted()
	r.checkInvalidChangedNothing()
	return r.checkRedriven(c)
}

// awaitBackgroundJobs requires retention, expiry, uploads and evictions of an idle cluster.
func (r *Runner) awaitBackgroundJobs() string {
	if stuck := r.Eventually(keepsFor, r.keeps); stuck != "" {
		return stuck
	}
	if stuck := r.Eventually(keepsFor, r.unused); stuck != "" {
		return stuck
	}
	o := &r.World.Opts
	if stuck := r.Eventually(o.Liveness, r.World.Objects.Unfinished); stuck != "" {
		return stuck
	}
	return r.Eventually(o.Liveness+world.SweepIntervals*o.Timing.BackupEvery, r.World.Objects.Garbage)
}

// checkNoAlarm requires that the status and the alerts of a healthy cluster show no risk.
func (r *Runner) checkNoAlarm() string {
	w := r.World
	running := slices.DeleteFunc(slices.Clone(w.Nodes), func(n *world.Node) bool { return !n.Up })
	observer := random.Pick(w.Stream("observer of health"), running...)
	return r.require(world.NoFalseAlarm, func() string { return world.FalseAlarm(w, observer) })
}

// awaitPublishes runs until no publish can still be committed.
func (r *Runner) awaitPublishes() {
	wait := underway
	if o := &r.World.Opts; o.Load.Brief > 0 && o.Network.Bandwidth == 0 {
		wait /= 3
	}
	r.World.Run(wait, nil)
	r.World.Run(openCalls, func() bool { return !r.World.Publishing() })
	r.World.Run(wait, nil)
}

// unpublished says which producer still waits, or failed without need.
func (r *Runner) unpublished() string {
	for _, p := range r.producers {
		if len(p.failed) > 0 {
			return "unpublished: " + p.name + ": " + p.failed[0]
		}
		if !p.session.Idle() {
			n, _ := p.session.Pending()
			_, err := p.session.Ready()
			return fmt.Sprintf("unpublished: %s: %d messages are not published (%v)", p.name, n, err)
		}
	}
	return ""
}

// undrained asks for every subscription's lag until all are 0.
func (r *Runner) undrained(c *Client) func() string {
	state := map[string]string{}
	asking := map[string]bool{}
	for _, ref := range r.Refs {
		state[ref] = "not asked"
	}
	return func() string {
		for _, ref := range r.Refs {
			if state[ref] == "" || asking[ref] {
				continue
			}
			asking[ref] = true
			c.Ask(&call.GetSubscription{Subscription: ref}, 3*time.Second,
				func(result call.ClientResult, err *model.Error) {
					asking[ref] = false
					state[ref] = lagOf(result, err)
				})
		}
		for _, ref := range r.Refs {
			if state[ref] != "" {
				return "undrained: subscription " + ref + " does not drain: " + state[ref]
			}
		}
		return ""
	}
}

func lagOf(result call.ClientResult, err *model.Error) string {
	if err != nil {
		return err.Error()
	}
	var b strings.Builder
	for _, p := range result.(*call.GetSubscriptionResult).Partitions {
		if p.Err != nil {
			fmt.Fprintf(&b, "partition %d: %v ", p.Partition, p.Err)
		} else if p.Lag > 0 {
			fmt.Fprintf(&b, "partition %d: cursor %d of %d, owner %q ", p.Partition, p.Cursor, p.HighWatermark, p.Owner)
		}
	}
	return b.String()
}
