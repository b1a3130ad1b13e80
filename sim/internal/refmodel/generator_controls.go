package refmodel

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// Control draws a pause, a skip or a change of the circuit breaker. Next draws none, because the reference model
// does not know them.
func (g *Generator) Control() call.Client {
	ref := g.subscription()
	switch g.rand.IntN(5) {
	case 0:
		return &call.PauseSubscription{Subscription: ref, For: random.Pick(g.rand, 0, time.Millisecond, time.Second)}
	case 1:
		return &call.PauseSubscription{Subscription: ref, Resume: true}
	case 2:
		breaker := random.Pick(g.rand, model.On, model.On, model.Off)
		return &call.Admin{Request: &call.UpdateSubscription{Subscription: ref,
			Settings: model.SubscriptionSettings{CircuitBreaker: breaker}}}
	}
	topic := ref[:1]
	skip := &call.SkipMessage{Subscription: ref, Discard: g.rand.IntN(2) == 0,
		PartitionOffset: call.PartitionOffset{Partition: g.partition(topic), Offset: g.offset(topic)}}
	if g.rand.IntN(2) == 0 {
		skip.End = skip.Offset + random.Pick[model.Offset](g.rand, 1, 2, 5, 50)
	}
	return skip
}
