package refmodel

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// The code in generator*.go draws client requests for the reference model.
//
// Every call and field of the client API is drawn independently of the others, so that all their
// combinations occur. Each run enables a random subset of the calls and options, which gives rare
// combinations runs of their own. Names come from small sets, and positions mostly from earlier
// responses, so that requests collide. Values are within their documented ranges.
//
// To cover a new field, draw it with option and specify it in package refmodel, or else draw it in WithUnmodeled.
// A test fails for a field that is never drawn. To list the pairs of fields that were never combined:
//
//	go test ./sim/internal/contract -run EveryField -runs 500 -v

// Generator draws the requests of one run.
type Generator struct {
	// Filters has the meaning of each filter that was drawn.
	Filters map[string]Predicate

	rand     *random.Stream
	compress func(dst, raw []byte) []byte
	rates    map[string]random.Rate // of options
	kinds    []kind                 // each as often as its weight
	now      model.Wall
	moments  []model.Wall // at which no publish was in progress
	sent     []call.Client

	subscriptions []string
	mode          model.Mode // of most subscriptions
	callers       []*auth.Caller
	rules         []auth.Rule   // that may have been granted
	policy        []call.Client // the changes that set it up
	published     int
	partitions    map[string]uint32 // by topic, as last heard
	missing       []call.Client     // creations of topics and subscriptions that were deleted
	producers     []*generatorProducer
	sequences     map[string]uint64 // of pulls, by subscription and member
	nacks         uint64
	deliveries    []generatorDelivery
	scheduled     []string // IDs

	redrives int // drawn so far
}

// kind is a kind of request.
type kind struct {
	draw       func(*Generator) call.Client
	weight     int
	essential  bool // every run has it
	concurrent bool // it may overlap other requests
}

// featuredWeight is that of the few kinds that a run features, so that rare requests also follow each other.
const featuredWeight = 20

var kinds = []kind{
	{(*Generator).publish, 12, true, false},
	{(*Generator).publishBatch, 4, false, false},
	{(*Generator).openProducer, 2, false, false},
	{(*Generator).fetch, 3, false, false},
	{(*Generator).pull, 30, true, true},
	{orPull((*Generator).ack), 10, true, true},
	{orPull((*Generator).nack), 12, false, true},
	{orPull((*Generator).extend), 10, false, true},
	{(*Generator).leave, 2, false, true},
	{(*Generator).seek, 3, true, true},
	{(*Generator).snapshot, 2, false, true},
	{(*Generator).getSubscription, 10, true, true},
	{(*Generator).describe, 6, false, false},
	{(*Generator).updateSubscription, 4, false, false},
	{(*Generator).changeTopic, 2, false, false},
	{(*Generator).createSubscription, 1, false, false},
	{(*Generator).deleteSubscription, 1, false, false},
	{(*Generator).changePolicy, 2, false, false},
	{(*Generator).schedule, 2, false, false},
	{(*Generator).ListOrCancel, 2, false, false},
	{(*Generator).redrive, 3, false, false},
}

// NewGenerator returns a generator whose subscriptions mostly have the mode, and whose compressed batches use the
// function.
func NewGenerator(rand *random.Stream, mode model.Mode, compress func(dst, raw []byte) []byte) *Generator {
	g := &Generator{Filters: map[string]Predicate{}, rand: rand, compress: compress,
		rates: map[string]random.Rate{}, partitions: map[string]uint32{}, sequences: map[string]uint64{},
		subscriptions: random.Pick(rand, []string{"t/s"}, []string{"t/s"}, []string{"t/s", "t/s", "t/x", "u/s"}),
		mode:          mode, callers: []*auth.Caller{nil}}
	for _, k := range kinds {
		factor := random.Pick(rand, 0, 1, 1, 2)
		if k.essential {
			factor = max(factor, 1)
		}
		weight := k.weight * factor
		if rand.IntN(8) == 0 {
			weight = max(weight, featuredWeight)
		}
		for range weight {
			g.kinds = append(g.kinds, k)
		}
	}
	return g
}

// option reports whether a request uses an option. A run uses it never, sometimes or mostly.
func (g *Generator) option(name string) bool { return g.hit(name, 0, 2000, 2000, 8000) }

// rarely is option for values that make a request fail or a run stall.
func (g *Generator) rarely(name string) bool { return g.hit(name, 0, 300, 1000) }

func (g *Generator) hit(name string, rates ...random.Rate) bool {
	if _, ok := g.rates[name]; !ok {
		g.rates[name] = random.Pick(g.rand, rates...)
	}
	return g.rand.Hit(g.rates[name])
}

// optional returns one of the values, or the zero value for a request without the option.
func optional[T any](g *Generator, name string, values ...T) (v T) {
	if g.option(name) {
		v = random.Pick(g.rand, values...)
	}
	return v
}

// Setup returns the first requests of a run.
func (g *Generator) Setup(now model.Wall) (requests []call.Client) {
	g.now, g.moments = now, []model.Wall{now}
	for _, name := range []string{DeadLetterTopic, "t", "u"}[:min(3, 1+len(g.subscriptions))] {
		requests = append(requests, g.createTopic(name, true))
	}
	requests = append(requests, g.createSubscriptionNamed(g.subscriptions[0], true))
	for _, ref := range g.subscriptions[min(2, len(g.subscriptions)):] {
		requests = append(requests, g.createSubscriptionNamed(ref, true))
	}
	if g.rand.IntN(3) == 0 {
		g.policy = g.enableAccessControl()
	}
	return append(requests, g.policy...)
}

// Restored returns the first requests after a restore, which has lost the policy.
func (g *Generator) Restored() []call.Client {
	g.deliveries = g.deliveries[:min(1, len(g.deliveries))]
	return g.policy
}

// Next returns a request, or several that are to be sent together.
func (g *Generator) Next(now model.Wall) (requests []call.Client) {
	g.now, g.moments = now, append(g.moments, now)
	switch {
	case len(g.missing) > 0 && g.rand.IntN(3) == 0:
		requests, g.missing = g.missing[:1:1], g.missing[1:]
	case len(g.sent) > 0 && g.rarely("retry"):
		requests = append(requests, g.sent[len(g.sent)-1])
	case len(g.sent) > 0 && g.rarely("late retry"):
		requests = append(requests, recent(g, g.sent, 12))
	case g.rarely("overlap"):
		for len(requests) < 2+g.rand.IntN(2) {
			if k := random.Pick(g.rand, g.kinds...); k.concurrent {
				requests = append(requests, k.draw(g))
			}
		}
	default:
		requests = append(requests, random.Pick(g.rand, g.kinds...).draw(g))
	}
	g.sent = append(g.sent, requests...)
	return requests
}

// recent returns one of the last n items of a list, mostly one of the very last.
func recent[T any](g *Generator, list []T, n int) T {
	n = min(n, len(list))
	return list[len(list)-1-min(g.rand.IntN(n), g.rand.IntN(n))]
}

// Observe learns from a successful request.
func (g *Generator) Observe(request call.Client, result call.ClientResult) {
	var caller *auth.Caller
	if a, ok := request.(*call.Authenticated); ok {
		caller, request = &a.Caller, a.Call
	}
	switch q := request.(type) {
	case *call.Pull:
		g.observePull(caller, q, result.(*call.PullResult))
	case *call.OpenProducerCall:
		g.producers = append(g.producers,
			&generatorProducer{caller, *result.(*call.OpenProducerCallResult), map[string]int{}})
	case *call.Schedule:
		g.scheduled = append(g.scheduled, result.(*call.ScheduleResult).IDs...)
	case *call.Seek:
		if g.rand.IntN(3) > 0 { // otherwise, outdated deliveries are used for a while
			g.deliveries = slices.DeleteFunc(g.deliveries,
				func(d generatorDelivery) bool { return d.subscription == q.Subscription })
		}
	case *call.Admin:
		g.observeChange(call.Unwrap(q.Request))
	}
}

// as wraps a request for a caller, which is nil without authentication.
func (g *Generator) as(caller *auth.Caller, q call.Client) call.Client {
	if caller == nil {
		return q
	}
	return &call.Authenticated{Caller: *caller, Call: q, Now: g.now, MaxLag: time.Hour}
}

func (g *Generator) asAnyone(q call.Client) call.Client {
	return g.as(random.Pick(g.rand, g.callers...), q)
}

func (g *Generator) subscription() string {
	if g.rarely("unknown subscription") && g.rand.IntN(4) == 0 {
		return "t/x"
	}
	return random.Pick(g.rand, g.subscriptions...)
}

func (g *Generator) topic() string { return g.subscription()[:1] }

func (g *Generator) partition(topic string) model.Partition {
	if g.rarely("unknown partition") && g.rand.IntN(4) == 0 {
		return model.Partition(g.partitions[topic])
	}
	return model.Partition(g.rand.Uint32N(max(1, g.partitions[topic])))
}

func (g *Generator) somePartitions(topic string) (partitions []model.Partition) {
	for range optional(g, "partitions", 1, 1, 2) {
		partitions = append(partitions, g.partition(topic))
	}
	return partitions
}

func (g *Generator) start() model.Start {
	start := model.Start{Kind: optional(g, "start", model.StartLatest, model.StartTime, model.StartTime)}
	if start.Kind == model.StartTime {
		start.Time = random.Pick(g.rand, g.moments...)
	}
	return start
}
