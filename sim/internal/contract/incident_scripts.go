package contract

import (
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// incidents lists the scripts. Each requires its own alarm in time, and allows no other.
var incidents = []contract{
	{"healthy consumers", healthyConsumers},
	{"stuck message", stuckMessage},
	{"poison messages", poisonMessages},
	{"outage", outage},
	{"poison in a row", poisonInARow},
	{"hung handler", hungHandler},
	{"absent consumer", absentConsumer},
	{"slow consumer", slowConsumer},
	{"paused delivery", pausedDelivery},
	{"endless delays", endlessDelays},
	{"nightly consumer", nightlyConsumer},
}

// failingHandlers runs one incident. An outage has the most variants, so it comes more often.
func failingHandlers(c *cluster) {
	if c.rand.IntN(5) == 0 {
		outage(c)
		return
	}
	random.Pick(c.rand, incidents...).run(c)
}

// slack is the time for a diagnosis to be read, and for the last failure to arrive.
const slack = 5 * time.Second

func (c *cluster) anyIncident(s settings) *incident {
	return c.newIncident(random.Pick(c.rand, 1, 2, 6), random.Pick(c.rand, 1, 3, 100), c.inAnyMode(s))
}

func (c *cluster) inAnyMode(s settings) settings {
	s.Mode = random.Pick(c.rand, model.ModeOrdered, model.ModeShared, model.ModeShared)
	s.KeyOrdered = s.Mode == model.ModeShared && c.coin()
	return s
}

func (c *cluster) anyToggle() model.Toggle { return random.Pick(c.rand, model.Off, model.On) }

// failOnly returns a handler that misbehaves for some messages.
func failOnly(how behavior, bad ...call.PartitionOffset) func(call.PartitionOffset) behavior {
	return func(at call.PartitionOffset) behavior {
		if slices.Contains(bad, at) {
			return how
		}
		return behavior{}
	}
}

func failAll(call.PartitionOffset) behavior { return behavior{err: "the database is down"} }

// publishOne publishes a message to partition 0, while nothing else is being published.
func (in *incident) publishOne() call.PartitionOffset {
	result := in.must(publishTo(0, in.keyed(1, func(int) string { return "0" })...)).(*call.PublishResult)
	at := call.PartitionOffset{Offset: result.Results[0].Offset}
	in.keyOf[at] = 0
	in.published[0] = at.Offset + 1
	return at
}

// healthyConsumers looks like trouble, but must raise no alarm.
func healthyConsumers(c *cluster) {
	in := c.anyIncident(settings{CircuitBreaker: c.anyToggle()})
	in.startConsumers(4)
	switch c.rand.IntN(5) {
	case 0: // an idle topic, and then one message
		in.wait(2 * incidentStuckAfter)
		in.publishOne()
	case 1: // a burst that waits in buffers for longer than stuck_after
		in.handler = func(call.PartitionOffset) behavior { return behavior{takes: time.Second / 2} }
		for range 6 {
			in.publishNow(20)
		}
	case 2: // a long job
		at := in.publishOne()
		in.handler = failOnly(behavior{takes: incidentStuckAfter - slack}, call.PartitionOffset{Offset: at.Offset + 1})
		in.publishOne()
	case 3: // many messages that are deferred once
		in.handler = func(at call.PartitionOffset) behavior {
			if in.calls[at] == 0 {
				return behavior{delay: time.Second}
			}
			return behavior{}
		}
		in.publishNow(2 * call.BreakerBudget)
		for range 6 {
			in.wait(time.Second)
			in.require(in.subscription().Description.Health.Breaker.State != call.BreakerOpen, "delays open the breaker")
		}
	default: // a message that its consumer defers again and again, for less than stuck_after
		deferred, until := call.PartitionOffset{}, in.Loop.Now+incidentStuckAfter-2*slack
		in.handler = func(at call.PartitionOffset) behavior {
			if at == deferred && in.Loop.Now < until {
				return behavior{delay: 4 * time.Second}
			}
			return behavior{}
		}
		in.publishOne()
		in.rate = 2
		in.within(slack, "the diagnosis names the delay", func() bool { return in.diagnose().Cause == diagnosis.Delayed })
		in.wait(until - in.Loop.Now)
	}
	in.end(patience)
}

// stuckMessage has one message that always fails, and no attempt limit that ends that. It is an alarm only if it
// holds up another one.
func stuckMessage(c *cluster) {
	in := c.anyIncident(settings{MaxAttempts: random.Pick[uint32](c.rand, 0, 1000), MaxBackoff: time.Second,
		CircuitBreaker: c.anyToggle()})
	poison := in.publishOne()
	in.handler = failOnly(behavior{err: "zip code is missing"}, poison)
	in.publishOne() // with the same key
	in.rate = random.Pick(c.rand, 0, 3)
	in.startConsumers(2)
	var d diagnosis.Diagnosis
	await := func(limit time.Duration) { d = in.awaitAlarm(diagnosis.Stuck, limit) }
	if blocksNoOther := in.settings.Mode == model.ModeShared && !in.settings.KeyOrdered; blocksNoOther {
		await = func(limit time.Duration) {
			in.wait(limit)
			d = in.diagnose()
			in.require(d.Cause == diagnosis.Retrying || in.isFailingOver(), "the diagnosis is %+v", d)
		}
	} else {
		in.allowed = []diagnosis.Cause{diagnosis.Stuck}
	}
	await(incidentStuckAfter + slack)
	in.require(*d.Message == poison && d.Member != "" && d.LastError == "zip code is missing", "the diagnosis is %+v", d)
	if in.maybeFailOver() > 0 {
		await(slack)
	}
	in.skip(poison)
	in.allowed = append(in.allowed, diagnosis.TooSlow)
	dead := in.end(patience)
	in.require(in.settings.MaxAttempts == 0 || (len(dead) == 1 && dead[poison] == "skipped"), "dead letters: %v", dead)
}

// poisonMessages must reach the dead letters on time, although there is a breaker.
func poisonMessages(c *cluster) {
	const attempts = 3
	in := c.anyIncident(settings{MaxAttempts: attempts, CircuitBreaker: model.On})
	isPoison := func(at call.PartitionOffset) bool { return at.Offset%5 == 2 }
	in.handler = func(at call.PartitionOffset) behavior {
		if isPoison(at) {
			return behavior{err: "poison"}
		}
		return behavior{}
	}
	in.startConsumers(2)
	in.wait(slack) // handovers would repeat some calls
	in.rate = 10
	in.wait(10 * time.Second)
	for at, cause := range in.end(3 * slack) { // order: any violation will do
		in.require(isPoison(at) && cause == "nacked" && in.calls[at] == attempts,
			"message %v is a dead letter (%s) after %d calls in %s", at, cause, in.calls[at], in.describe())
	}
}

// outage fails every message for a while.
func outage(c *cluster) {
	in := c.anyIncident(settings{MaxAttempts: random.Pick[uint32](c.rand, 1, 2, 5, 5), CircuitBreaker: model.On,
		MinBackoff: random.Pick(c.rand, time.Millisecond, 100*time.Millisecond), MaxBackoff: time.Second})
	in.startConsumers(4)
	in.rate = 5
	in.wait(3 * time.Second)

	in.handler = failAll
	in.allowed = []diagnosis.Cause{diagnosis.Failing}
	isOpen := func() bool { return in.subscription().Description.Health.Breaker.State == call.BreakerOpen }
	// With one partition or key, the messages use their attempts one after another.
	in.within(call.BreakerBudget*2*time.Second+slack, "the breaker opens", isOpen)
	in.awaitAlarm(diagnosis.Failing, slack)
	in.wait(in.rand.Between(0, 20*time.Second))
	in.maybeFailOver()
	in.wait(in.rand.Between(time.Second, 30*time.Second))
	in.require(isOpen(), "the breaker has closed during the outage in %s", in.describe())

	in.handler = succeedQuickly
	dead := in.end(failoverTime + 3*slack)
	in.require(len(dead) <= call.BreakerBudget, "%d dead letters in %s", len(dead), in.describe())
}

// poisonInARow cannot be told from an outage. The command that its alarm names must get the messages behind it done.
func poisonInARow(c *cluster) {
	s := settings{MaxAttempts: 2, CircuitBreaker: model.On, Mode: random.Pick(c.rand, model.ModeOrdered, model.ModeShared)}
	s.KeyOrdered = s.Mode == model.ModeShared
	in := c.newIncident(1, 1, s)
	var poison positions
	for range call.BreakerBudget + 2 {
		poison = append(poison, in.publishOne())
	}
	in.publishOne()
	in.handler = failOnly(behavior{err: "poison"}, poison...)
	in.allowed = []diagnosis.Cause{diagnosis.Failing}
	in.startConsumers(2)
	in.within(patience, "the alarm names the command", func() bool {
		return strings.Contains(in.diagnose().Advice, "--circuit-breaker=false")
	})
	in.update(settings{CircuitBreaker: model.Off})
	in.equal("dead letters", len(in.end(patience)), len(poison))
}

// hungHandler never returns for one message, while its consumer keeps the lease.
func hungHandler(c *cluster) {
	in := c.anyIncident(settings{MaxAttempts: random.Pick[uint32](c.rand, 0, 5), CircuitBreaker: c.anyToggle()})
	in.startConsumers(4)
	in.wait(slack)
	hung := call.PartitionOffset{Offset: in.published[0]}
	in.handler = failOnly(behavior{takes: forever}, hung)
	in.publishOne()
	in.rate = random.Pick(c.rand, 0, 3)
	in.wait(incidentStuckAfter - time.Second)
	in.allowed = []diagnosis.Cause{diagnosis.Hung}
	d := in.awaitAlarm(diagnosis.Hung, slack)
	namesCulprit := d.Message != nil && *d.Message == hung && d.MessageIsCause
	in.require(namesCulprit || (in.hasDetached && d.Message == nil), "the diagnosis is %+v", d)
	if cost := in.maybeFailOver(); cost > 0 {
		in.allowed = append(in.allowed, diagnosis.TooSlow)
		in.awaitAlarm(diagnosis.Hung, incidentStuckAfter+cost+slack)
	}
	in.skip(hung)
	in.handler = succeedQuickly
	in.allowed = append(in.allowed, diagnosis.TooSlow)
	in.end(patience)
	in.require(!in.handled[hung], "the skipped message was delivered again in %s", in.describe())
}

// endlessDelays asks for a delay of every message. A pause does not start the measurement again.
func endlessDelays(c *cluster) {
	in := c.anyIncident(settings{CircuitBreaker: c.anyToggle()})
	in.handler = func(call.PartitionOffset) behavior { return behavior{delay: 2 * time.Second} }
	for range call.MinMessages {
		in.publishOne()
	}
	in.rate = random.Pick(c.rand, 0, 1)
	in.startConsumers(2)
	in.wait(incidentStuckAfter - slack)
	in.allowed = []diagnosis.Cause{diagnosis.Delayed}
	if c.coin() {
		in.must(&call.PauseSubscription{Subscription: sub, For: time.Second})
	}
	in.awaitAlarm(diagnosis.Delayed, 2*slack+2*time.Second)
	in.handler = succeedQuickly
	in.allowed = append(in.allowed, diagnosis.TooSlow)
	in.end(patience)
}

// nightlyConsumer is absent for as long as it has declared, and then for longer.
func nightlyConsumer(c *cluster) {
	const mayWait = 3 * incidentStuckAfter
	in := c.anyIncident(settings{MaxBacklogWait: mayWait})
	in.publishOne()
	in.wait(mayWait - slack)
	in.allowed = []diagnosis.Cause{diagnosis.NoConsumer}
	in.awaitAlarm(diagnosis.NoConsumer, 2*slack)
	in.allowed = append(in.allowed, diagnosis.Behind)
	in.startConsumers(2)
	in.end(patience)
}

func absentConsumer(c *cluster) {
	in := c.anyIncident(settings{})
	in.wait(random.Pick(c.rand, 0, 2*incidentStuckAfter))
	in.publishOne()
	in.rate = random.Pick(c.rand, 0, 1)
	in.wait(incidentStuckAfter - slack)
	in.allowed = []diagnosis.Cause{diagnosis.NoConsumer}
	in.awaitAlarm(diagnosis.NoConsumer, in.maybeFailOver()+2*slack)
	in.allowed = append(in.allowed, diagnosis.TooSlow)
	in.startConsumers(2)
	in.end(patience)
}

// slowConsumer handles one message a second, of five. Its handler or a limit is the reason.
func slowConsumer(c *cluster) {
	s, cause, handlers := settings{}, diagnosis.TooSlow, 1
	if c.coin() {
		s.MaxInFlight, cause, handlers = 1, diagnosis.Limit, 4
	}
	in := c.newIncident(random.Pick(c.rand, 1, 2), 100, c.inAnyMode(s))
	in.handler = func(call.PartitionOffset) behavior { return behavior{takes: time.Second} }
	in.startConsumers(handlers)
	in.rate = 5
	in.wait(call.AlarmAfter - time.Second)
	in.allowed = []diagnosis.Cause{diagnosis.TooSlow, cause}
	d := in.awaitAlarm(cause, call.AlarmAfter)
	in.require(d.Rates.Acks <= 1.1 && d.Rates.Publishes > d.Rates.Acks && d.Rates.Publishes < 6 && d.Rates.CatchUpIn == 0,
		"the rates are %+v in %s", d.Rates, in.describe())
	in.handler = succeedQuickly
	in.end(patience)
}

// pausedDelivery pauses while handlers are running that then fail.
func pausedDelivery(c *cluster) {
	const lasts = 30 * time.Second
	in := c.anyIncident(settings{MaxAttempts: 1, CircuitBreaker: c.anyToggle()})
	in.startConsumers(2)
	in.wait(slack)
	in.handler = func(call.PartitionOffset) behavior { return behavior{takes: time.Second, err: "bad deploy"} }
	in.publishOne()
	in.wait(time.Second / 2)
	pause := &call.PauseSubscription{Subscription: sub, For: random.Pick(c.rand, 0, lasts)}
	in.must(pause)
	began, before := in.Loop.Now, len(in.starts)
	in.rate = 2
	in.wait(slack)
	in.maybeFailOver()
	in.wait(began + lasts - 2*time.Second - in.Loop.Now)
	in.equal("the cause", in.diagnose().Cause, diagnosis.Paused)
	in.equal("calls of the handler during the pause", len(in.starts)-before, 0)

	in.handler = succeedQuickly
	if pause.For == 0 {
		resumed := in.must(&call.PauseSubscription{Subscription: sub, Resume: true}).(*call.DeliveryPaused)
		in.require(resumed.WasPaused, "the resume found no pause")
	}
	in.equal("dead letters", len(in.end(3*slack)), 0)
}
