package workload

import (
	"fmt"
	"runtime/debug"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/contract"
	"github.com/tapedeck/tapedeck/sim/internal/faults"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// Exit classes of a run: the codes of tapedeck-sim.
const (
	Passed         = 0
	SafetyBroken   = 10
	LivenessBroken = 11
	Crashed        = 12
	Undecided      = 13
)

// Result is what a run came to.
type Result struct {
	Exit       int
	Why        string           // the first thing found, one line; empty if passed
	Broken     *world.Violation // the invariant, if one broke
	Report     checker.Report
	Hash       uint64        // of the trace
	Points     []uint64      // the running hash after each 1,024 events
	Events     uint64        // taken off the heap
	Virtual    time.Duration // simulated
	Operations int           // client calls
	Acked      int           // messages acknowledged to sessions
	Probes     map[string]int
	Strikes    []config.Strike // that befell the run
	Stack      string          // of a panic
	History    *checker.History
	Final      checker.Final
	Linear     checker.LinearReport
	Faults     []checker.Annotation // what broke, for a picture of the history
	// FaultPoints counts the nodes' operations in the safety phase, by kind.
	FaultPoints map[string]uint64
	// Features are those that the run used while faults struck.
	Features []string
	Excuses  []string // the names of those that switched a check off; see world.Excuse
	// UnderFaults is the length of the safety phase, if the run has begun it.
	UnderFaults time.Duration
}

// ExitOf returns the exit class of a violated invariant.
func ExitOf(v *world.Violation) int {
	if v.Invariant == world.TimeAdvances {
		return LivenessBroken
	}
	return SafetyBroken
}

// ExitName says an exit class in words.
func ExitName(exit int) string {
	switch exit {
	case Passed:
		return "passed"
	case SafetyBroken:
		return "safety broken"
	case LivenessBroken:
		return "liveness broken"
	case Crashed:
		return "crashed"
	}
	return "undecided"
}

// Runner is one seed's workload on one world.
type Runner struct {
	World      *world.World
	Recorder   *world.Recorder
	clients    int
	producers  []*producer
	consumers  []*consumer
	Refs       []string // subscriptions
	visitors   []*visitor
	push       *pushLoad                 // nil without a push subscription
	pubsub     *pubsubLoad               // nil without Pub/Sub subscribers
	tails      []*tailClient             // readers without a subscription
	kafka      *kafkaLoad                // nil without Kafka clients
	group      *groupLoad                // nil without a consumer group
	share      *shareLoad                // nil without a share group
	scheduling *scheduleLoad             // nil without scheduled messages
	ids        *idLoad                   // nil without message IDs
	compaction *compactionLoad           // nil without compaction
	redriving  *redriveLoad              // nil without redrives
	security   *security                 // nil without a policy for the clients
	processed  map[message]bool          // by some consumer's user
	handling   map[orderKey]*handlerCall // see checkExclusive
	unguarded  map[message]bool          // see noteUnguarded
	calls      map[string][]finishedCall // by subscription
	owed       []*bool                   // creations that must succeed before the cluster can be at rest
	healed     bool                      // the liveness phase has begun
	operations int
	acked      int
	Counts     map[string]uint32 // partitions by topic
	Final      checker.Final
	operator   *operator       // nil before faults begin, and in scenarios
	nemesis    *faults.Nemesis // likewise
	minority   minority

	features          []string          // as drawn; the operator changes the options
	keys              map[uint64]string // of the messages in final logs, by their ID in the history
	passesFilter      map[uint64]bool   // likewise; see noteTags
	expiresTombstones bool
}

// NewRunner returns a runner without clients.
func NewRunner(w *world.World) *Runner {
	return &Runner{World: w, Recorder: &world.Recorder{World: w}, Counts: map[string]uint32{},
		processed: map[message]bool{}, keys: map[uint64]string{}, unguarded: map[message]bool{},
		calls: map[string][]finishedCall{}, passesFilter: map[uint64]bool{}}
}

func (r *Runner) probe(name string) { r.World.Probe(name) }

// resting says that clients begin nothing new.
func (r *Runner) resting() bool {
	stop := r.World.Opts.Load.Stop
	return r.healed || stop > 0 && r.operations >= stop
}

// paced shortens the interval of a client that does not follow Load.Operations.
func (r *Runner) paced(d time.Duration) time.Duration {
	return d / time.Duration(max(1, r.World.Opts.Load.Pace))
}

func (r *Runner) partitions(topic string) uint32 { return max(r.Counts[topic], 1) }

// Run simulates one set of options and judges it. line, if not nil, takes a line
// per interesting event.
func Run(o config.Options, line func(string)) Result { return Watch(o, world.View{Line: line}) }

// Watch is Run with somebody who looks on.
func Watch(o config.Options, see world.View) (res Result) {
	w := world.New(o.Clone(), see) // an operator changes topics; the caller keeps what it asked for
	r := NewRunner(w)
	r.features = o.Features()
	defer func() {
		defer w.CloseEngines()
		if p := recover(); p != nil {
			res.Exit, res.Why, res.Stack = Crashed, fmt.Sprintf("panic: %v", p), string(debug.Stack())
		}
		res.Hash, res.Points, res.Events, res.Virtual = w.Trace.Hash(), w.Trace.Points(), w.Loop.Ran, w.Loop.Now
		res.Operations, res.Acked, res.Probes, res.History = r.operations, r.acked, w.Probes, &r.Recorder.History
		if r.nemesis != nil {
			res.Strikes, res.FaultPoints = r.nemesis.Struck, r.nemesis.Points.Counts()
			res.UnderFaults = o.Safety
		}
		res.Features, res.Excuses = r.featuresUnderFaults(), w.UsedExcuses
		res.Final, res.Broken, res.Faults = r.Final, w.Broken, w.Faults
		res.Final.Faults = w.Faults
		if see.Film != nil {
			see.Film.Finish(w)
		}
	}()
	if o.HasFaultRun() {
		res = r.runFaults()
	}
	if res.Exit != Passed {
		return res
	}
	contract.Run(o, w)
	if w.Broken != nil {
		res.Exit, res.Why = ExitOf(w.Broken), w.Broken.String()
	}
	return res
}

// runFaults returns the verdict of the fault run.
func (r *Runner) runFaults() (res Result) {
	w := r.World
	stuck := r.phases()
	if stuck == "" && w.Broken == nil {
		r.checkNewestValues()
		r.checkFailuresAreCertain()
	}
	if stuck != "" && w.Trace.Line != nil {
		w.Describe(w.Trace.Line)
	}
	if w.Broken != nil {
		res.Exit, res.Why = ExitOf(w.Broken), w.Broken.String()
		return res
	}
	// Safety is judged whether or not the end was reached.
	report, linear := r.judge()
	res.Linear = linear
	switch {
	case report.Result() == checker.Failed:
		f := report.Failures()[0]
		res.Exit, res.Why = SafetyBroken, f.Name+": "+f.Detail
	case stuck != "":
		res.Exit, res.Why = LivenessBroken, stuck
	case report.Result() == checker.Undecided:
		res.Exit, res.Why = Undecided, "a verdict is undecided: "+report.Line()
	}
	res.Report = report
	return res
}

// budgets for the search of linearizations: small windows decide nearly always,
// and what they leave undecided gets a wider look.
var budgets = []checker.Budget{
	{Window: 40, Steps: 200_000, Total: 20_000_000},
	{Window: 100, Steps: 2_000_000, Total: 50_000_000},
}

func (r *Runner) judge() (report checker.Report, linear checker.LinearReport) {
	for _, b := range budgets {
		r.Recorder.ExcuseUndetectableSteps()
		report, linear = checker.CheckAll(&r.Recorder.History, r.Final, b)
		if report.Result() != checker.Undecided {
			break
		}
	}
	return report, linear
}

// retains says that some topic lets go of messages.
func (r *Runner) retains() bool {
	for _, t := range r.World.Opts.Topics {
		if t.RetentionBytes > 0 || t.RetentionTime > 0 {
			return true
		}
	}
	return r.World.Opts.Operator.Retention > 0
}

// phases runs setup, safety, healing and liveness; it returns what was not
// reached in time, or "".
func (r *Runner) phases() (stuck string) {
	w := r.World
	for _, n := range w.Nodes {
		w.Loop.After(w.Disks.Between(0, 20*time.Millisecond), n.Start)
	}
	faults.During(w, w.Opts.Load.SetupFaults, func() { stuck = r.setup() })
	if stuck != "" || w.Broken != nil {
		return stuck
	}
	r.nemesis = faults.Start(w)
	operator := r.startOperator()
	r.startLoad()
	w.Run(w.Opts.Safety, nil)
	if w.Broken != nil {
		return ""
	}
	r.nemesis.Stop()
	if !w.UnsupportedClocks {
		faults.CorrectClocks(w)
	}
	operator.stop()
	r.liftQuotas()
	w.Choices = nil
	r.healed = true
	for _, p := range r.producers {
		p.session.Flush()
		p.pump()
	}
	r.drain()
	return r.liveness()
}

// Eventually runs until done says nothing is missing, asking it at least every quarter
// of a virtual second; it returns what is missing when that has not changed for so
// long, or much later: a slow run gets on, a stuck one does not.
func (r *Runner) Eventually(within time.Duration, missing func() string) string {
	return r.eventuallyBy(within, 4*within, missing)
}

// eventuallyBy is Eventually with a limit on the whole wait, which ends even one whose answer keeps changing.
func (r *Runner) eventuallyBy(within, limit time.Duration, missing func() string) string {
	const maxInterval = 250 * time.Millisecond
	deadline, last, end := r.World.Loop.Now, "", r.World.Loop.Now+limit
	interval := maxInterval
	if r.healed { // the many checks after the faults mostly need one round trip
		interval /= 16
	}
	for ; ; interval = min(2*interval, maxInterval) {
		m := missing()
		if m == "" || r.World.Broken != nil {
			return ""
		}
		if m != last {
			last, deadline = m, min(r.World.Loop.Now+within, end)
		}
		if r.World.Loop.Now >= deadline {
			return m
		}
		r.World.Run(interval, nil)
	}
}

// polling returns a condition for Eventually that needs a response. ask sends one request and reports what is missing,
// which is described after the prefix. It is repeated until nothing is.
func polling(prefix string, ask func(report func(missing string))) func() string {
	missing, isAsking := "not asked", false
	return func() string {
		if missing == "" {
			return ""
		}
		if !isAsking {
			isAsking = true
			ask(func(m string) { missing, isAsking = m, false })
		}
		return prefix + missing
	}
}

// pollLag is polling for the lag of a subscription whose calls are not in the history.
func (r *Runner) pollLag(s *random.Stream, client, ref string) func() string {
	return polling("undrained: subscription "+ref+" does not drain: ", func(report func(string)) {
		r.World.Call(random.Pick(s, r.World.Nodes...), client, &call.GetSubscription{Subscription: ref}, 3*time.Second,
			func(result call.ClientResult, err *model.Error) { report(lagOf(result, err)) })
	})
}

// createUnrecorded creates such a subscription. It tries until it succeeds or its clients have finished.
func (r *Runner) createUnrecorded(s *random.Stream, q *call.CreateSubscriptionCall, isFinished *bool,
	done func(*model.Subscription)) {
	w := r.World
	w.Call(random.Pick(s, w.Nodes...), q.Name, q, 3*time.Second, func(result call.ClientResult, err *model.Error) {
		w.CheckError(q, err)
		switch {
		case *isFinished:
		case err != nil:
			w.Loop.After(500*time.Millisecond, func() { r.createUnrecorded(s, q, isFinished, done) })
		default:
			done(&result.(*call.CreateSubscriptionCallResult).Subscription)
		}
	})
}

// must makes a call until it succeeds.
func (r *Runner) must(c *Client, q call.Client, done func(result call.ClientResult)) (finished *bool) {
	return r.retry(c, q, done, func(*model.Error) {})
}

// retry is must with a callback for each failed attempt.
func (r *Runner) retry(c *Client, q call.Client, done func(call.ClientResult), failed func(*model.Error)) *bool {
	finished := new(bool)
	var try func()
	try = func() {
		c.Ask(q, 3*time.Second, func(result call.ClientResult, err *model.Error) {
			if err != nil {
				failed(err)
				c.later(100*time.Millisecond, try)
				return
			}
			*finished = true
			if done != nil {
				done(result)
			}
		})
	}
	try()
	return finished
}

// All makes calls one after the other until each succeeded.
func (r *Runner) All(c *Client, within time.Duration, what string, qs ...call.Client) string {
	for _, q := range qs {
		last := "no response"
		finished := r.retry(c, q, nil, func(err *model.Error) { last = err.Error() })
		stuck := r.Eventually(within, func() string {
			if *finished {
				return ""
			}
			return fmt.Sprintf("%s did not succeed within %v: %s", what, within, last)
		})
		if stuck != "" {
			return stuck
		}
	}
	return ""
}

// setup makes topics and subscriptions before anything breaks.
func (r *Runner) setup() string {
	c := r.NewClient("setup")
	if stuck := r.setUpSecurity(c); stuck != "" {
		return stuck
	}
	c.security = r.security
	var qs []call.Client
	for _, t := range r.World.Opts.Topics {
		r.Counts[t.Name] = t.Partitions
		qs = append(qs, &call.Admin{Request: &call.CreateTopic{Name: t.Name, Owner: "sim", Partitions: t.Partitions,
			Settings: model.TopicSettings{Replicas: t.Replicas, RetentionTime: t.RetentionTime,
				RetentionBytes: t.RetentionBytes, LocalRetentionTime: r.World.Objects.LocalRetention(t.RetentionTime)}}})
		for i := range r.World.Opts.Load.Subscriptions {
			name := fmt.Sprintf("s%d", i+1)
			r.Refs = append(r.Refs, t.Name+"/"+name)
			qs = append(qs, &call.CreateSubscriptionCall{Topic: t.Name, Name: name,
				Settings: model.SubscriptionSettings{SessionTimeout: r.World.Opts.Load.Session,
					AckDeadline: r.World.Opts.Load.Deadline(), Filter: r.World.Opts.Load.FilterOf(i)}})
		}
	}
	return r.All(c, 30*time.Second, "setup", append(append(qs, r.workSetup()...), r.shareSetup()...)...)
}

// startLoad starts every client. Each acts at intervals that share the
// operations out evenly.
func (r *Runner) startLoad() {
	o, l := &r.World.Opts, &r.World.Opts.Load
	actors := len(o.Topics) * (l.Producers + l.Plain + l.Readers + l.Subscriptions*(l.Raw+l.Describers+2*l.Consumers))
	every := o.Safety * time.Duration(max(actors, 1)) / time.Duration(max(l.Operations, 1))
	r.startWork()
	r.startPush()
	r.startPubSub()
	r.startKafka(every)
	r.startGroup()
	r.startShare()
	r.startScheduling()
	r.startCompaction()
	r.startRedrives()
	r.startLookups()
	r.startInvalid()
	r.startPauses()
	r.startIDs()
	if l.Secured > 0 {
		r.startLister()
	}
	for _, t := range o.Topics {
		for i := range l.Producers {
			r.startProducer(t.Name, i+1, every)
		}
		for i := range l.Visitors {
			r.startVisitor(t.Name, i+1)
		}
		for i := range l.Latecomers {
			r.startLatecomer(t.Name, i+1)
		}
		for range l.Rivals {
			r.startRivals(t.Name, 2*every)
			r.startLate(t.Name)
		}
		if l.Compressed > 0 {
			r.startMalformed(t.Name)
		}
		for i := range l.Plain {
			r.startPlain(t.Name, i+1, every)
		}
		for i := range l.Readers {
			r.startReader(t, i+1, every)
		}
		for s := range l.Subscriptions {
			ref := fmt.Sprintf("%s/s%d", t.Name, s+1)
			for i := range l.Consumers {
				r.startConsumer(ref, i+1, 0)
			}
			if l.Consumers > 0 {
				r.joinLater(ref)
			}
			for i := range l.Raw {
				r.startRaw(ref, i+1, every)
			}
			for range l.Seekers {
				r.startSeeker(ref, t, r.paced(5*time.Second))
			}
			for range l.Keepers {
				r.startKeeper(ref, r.paced(4*time.Second))
			}
			for range l.Describers {
				r.startDescriber(ref, t.Name, every)
			}
		}
	}
	r.startTails()
}

// Finding is what a run came to without what differs from run to run of the same
// fault: "passed", or the exit class and which promise was broken.
func (r *Result) Finding() string {
	kind, _, _ := strings.Cut(r.Why, ": ")
	switch {
	case r.Broken != nil:
		return fmt.Sprintf("%s: %s", ExitName(r.Exit), r.Broken.Invariant)
	case r.Exit == SafetyBroken:
		return fmt.Sprintf("%s: %s", ExitName(r.Exit), kind)
	}
	return ExitName(r.Exit)
}
