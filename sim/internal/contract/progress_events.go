package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// progressEvent is something that happens to a subscription. It expects nothing: the monitor judges what follows.
type progressEvent struct {
	name    string
	percent int // of the runs have it
	run     func(*progressRun)
}

var (
	secondOutageEvent   = progressEvent{"one outage follows another", 10, (*progressRun).beginTwoOutages}
	joinEvent           = progressEvent{"workers join", 70, (*progressRun).addWorkers}
	scaleDownEvent      = progressEvent{"all workers but one leave", 10, (*progressRun).scaleDown}
	quietScaleDownEvent = progressEvent{"the traffic ends, and all workers but one leave", 0,
		(*progressRun).scaleDownWithoutTraffic}
	burstEvent          = progressEvent{"bad messages arrive", 25, (*progressRun).publishBursts}
	absenceEvent        = progressEvent{"all workers are away for a while", 0, (*progressRun).withoutWorkers}
	pausedFailoverEvent = progressEvent{"the coordinator fails over during a pause", 0, (*progressRun).failOverInPause}
	outageEvent         = progressEvent{"an outage begins", 20, (*progressRun).beginOutage}
)

var progressEvents = []progressEvent{
	joinEvent,
	{"a worker leaves", 20, (*progressRun).removeWorker},
	scaleDownEvent,
	{"a worker crashes", 10, (*progressRun).crashWorker},
	{"a worker changes its speed", 35, (*progressRun).changeSpeed},
	{"a backlog arrives", 25, (*progressRun).publishBacklog},
	burstEvent,
	outageEvent,
	secondOutageEvent,
	{"a pause begins", 30, (*progressRun).pause},
	{"every worker slows down, and a pause begins", 25, (*progressRun).pauseSlowWorkers},
	{"a message is skipped", 15, (*progressRun).skipOldest},
	{"the coordinator fails over", 10, (*progressRun).failOver},
}

const maxWorkers = 10

func (r *progressRun) addWorkers() {
	for range min(random.Pick(r.events, 1, 1, 2, 3, 9), maxWorkers-len(r.workers)) {
		r.addWorker()
	}
}

// takeWorker removes any worker from the list. If that is the last one, another takes its place.
func (r *progressRun) takeWorker() progressWorker {
	if len(r.workers) == 1 {
		defer r.addWorker()
	}
	i := r.events.IntN(len(r.workers))
	w := r.workers[i]
	r.workers = slices.Delete(r.workers, i, i+1)
	return w
}

func (r *progressRun) removeWorker() { r.takeWorker().leave() }

func (r *progressRun) scaleDown() {
	for len(r.workers) > 1 {
		r.removeWorker()
	}
}

// scaleDownWithoutTraffic leaves a single message to show which workers are stopping.
func (r *progressRun) scaleDownWithoutTraffic() {
	r.publishEvery = 0
	r.observe(tick)
	r.scaleDown()
	r.publishMixed(1)
}

// withoutWorkers lasts until the messages that nobody takes must be an alarm.
func (r *progressRun) withoutWorkers() {
	for _, w := range r.workers {
		w.leave()
	}
	r.workers = nil
	r.publishMixed(1)
	r.observe(r.monitor.stuckAfter() + 3*alarmSlack)
	r.addWorker()
}

func (r *progressRun) crashWorker() { r.takeWorker().crash() }

// changeSpeed makes a worker's calls take up to a minute or two, or lets it recover.
func (r *progressRun) changeSpeed() {
	w := random.Pick(r.events, r.workers...).state()
	if w.slowdown > 1 {
		w.slowdown = 1
		return
	}
	w.slowdown = max(2, int(random.Pick(r.events, 5*time.Second, time.Minute)/r.plan.job))
}

func (r *progressRun) stallWorker() {
	random.Pick(r.events, r.workers...).state().slowdown = int(2 * time.Minute / r.plan.job)
}

func (r *progressRun) publishBacklog() { r.publishMixed(random.Pick(r.events, 30, 100, 400)) }

// publishBursts publishes one or two bursts of bad messages, each over a few seconds and followed by good ones.
func (r *progressRun) publishBursts() {
	r.isInBurst = true
	defer func() { r.isInBurst = false }()
	for range random.Pick(r.events, 1, 1, 2) {
		size, seconds := random.Pick(r.events, 6, 60, 300, 300, 300), random.Pick(r.events, 1, 6, 6, 6)
		for range seconds {
			r.publishMixed(size / seconds)
			r.observe(tick)
		}
		r.publishAll(random.Pick(r.events, 1, 20), func() bool { return false })
	}
}

func (r *progressRun) beginOutage() {
	if !r.monitor.inOutage() {
		r.monitor.BeginOutage()
		r.outageEnd = r.Loop.Now + random.Pick(r.events, 3*time.Second, 10*time.Second, 30*time.Second)
	}
}

func (r *progressRun) beginTwoOutages() {
	r.beginOutage()
	r.observe(r.outageEnd - r.Loop.Now + r.events.Between(tick, 10*tick))
	r.beginOutage()
}

func (r *progressRun) breakWorker() { random.Pick(r.events, r.workers...).state().member.Break() }

func (r *progressRun) breakWorkerBriefly() {
	member := random.Pick(r.events, r.workers...).state().member
	member.Break()
	r.publishMixed(100)
	r.observe(tick)
	member.Recover()
}

func (r *progressRun) pause() {
	if r.monitor.isPaused() {
		return
	}
	lasts := time.Duration(random.Pick(r.events, 1, 4, 5, 6)) * maxPauseDelay / 2
	q := &call.PauseSubscription{Subscription: sub, For: lasts}
	end := r.Loop.Now + lasts
	if r.events.IntN(2) == 0 {
		q.For = 0
		r.resumeAt = end
		end = r.Loop.Now + forever
	}
	r.must(q)
	r.monitor.Pause(end)
}

// failOverInPause leaves work that the next leader must deliver after the pause.
func (r *progressRun) failOverInPause() {
	r.pause()
	r.publishMixed(10)
	r.failOver()
}

// pauseSlowWorkers pauses while the workers hold what they prefetched at their earlier speed.
func (r *progressRun) pauseSlowWorkers() {
	for _, w := range r.workers {
		w.state().slowdown = max(w.state().slowdown, int(2*time.Second/r.plan.job))
	}
	r.pause()
}

func (r *progressRun) resume() {
	r.resumeAt = 0
	r.monitor.Resume()
	r.must(&call.PauseSubscription{Subscription: sub, Resume: true})
}

func (r *progressRun) skipOldest() {
	for m := range r.monitor.Unsettled {
		q := &call.SkipMessage{Subscription: sub, PartitionOffset: m.PartitionOffset,
			Discard: r.plan.settings.MaxAttempts == 0}
		r.monitor.breakerMayClose()
		// It is refused if the message was acked or dead-lettered meanwhile.
		if err := r.try(q).err; err != nil {
			r.failed("the skip", err, model.FailedPrecondition)
			return
		}
		r.monitor.giveUp(m)
		return
	}
}

func (r *progressRun) failOver() {
	leader := r.awaitLeader(r.subscription().Subscription.Coordinator)
	r.monitor.unhealthyUntil(r.Loop.Now + failoverTime)
	if r.failovers.IntN(2) == 0 {
		r.stopCluster(r.failovers.Between(tick, maxDowntime))
	} else {
		r.restart(leader)
	}
	r.failedOverAt = r.Loop.Now + failoverTime
	r.monitor.unhealthyUntil(max(r.failedOverAt, r.longLeasesEnd))
}

// maxDowntime outlasts a few retries of a request, but no session.
const maxDowntime = 7 * time.Second

func (r *progressRun) stopCluster(downtime time.Duration) {
	r.monitor.unhealthyUntil(r.Loop.Now + downtime + failoverTime)
	for _, n := range r.Nodes {
		n.Crash(r.DrawUnsynced(r.rand))
	}
	r.isStopped = true
	r.wait(downtime)
	r.isStopped = false
	r.startNodes()
}

// anyNode lets the workers' requests fail while the cluster is stopped.
func (r *progressRun) anyNode() *world.Node {
	if r.isStopped {
		return r.Nodes[0]
	}
	return r.cluster.anyNode()
}
