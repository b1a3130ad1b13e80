package refmodel

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// WithUnmodeled returns a copy of a request with fields that the reference model does not know. The client libraries
// set them only where they suit the subscription. But any caller can set them, and so does a library whose
// subscription has just been created again in another mode.
func (g *Generator) WithUnmodeled(request call.Client) call.Client {
	switch q := request.(type) {
	case *call.Authenticated:
		wrapped := *q
		wrapped.Call = g.WithUnmodeled(q.Call)
		return &wrapped
	case *call.Pull:
		return g.unmodeledPull(*q)
	case *call.Ack:
		return g.unmodeledAck(*q)
	case *call.ExtendLease:
		if g.option("heartbeat") {
			return &call.MemberHeartbeat{ExtendLease: *q, Report: g.memberReport(q)}
		}
	}
	return request
}

func (g *Generator) unmodeledPull(q call.Pull) *call.Pull {
	if g.option("flow control") {
		q.FlowControl.Buffer = random.Pick[uint32](g.rand, 1, 4, 1000)
		q.FlowControl.Concurrency = random.Pick[uint32](g.rand, 0, 1, 2, 10)
	}
	q.KafkaBatches = g.option("Kafka batches")
	q.Ahead = g.rarely("ahead")
	q.Peek = g.rarely("peek")
	q.Buffered.On = q.Detached != nil && g.option("buffered")
	return &q
}

func (g *Generator) unmodeledAck(q call.Ack) *call.Ack {
	if len(g.deliveries) == 0 || !g.option("ack deliveries") {
		return &q
	}
	q.Deliveries = make([]uint64, len(q.Offsets))
	for i := range q.Deliveries {
		q.Deliveries[i] = recent(g, g.deliveries, 2).id
	}
	return &q
}

func (g *Generator) memberReport(q *call.ExtendLease) call.MemberReport {
	report := call.MemberReport{Generation: random.Pick(g.rand, 0, q.Generation)}
	if g.option("stale handlers") {
		report.Stale = []model.Partition{g.partition(q.Subscription[:1])}
	}
	if g.option("released handovers") {
		report.Released = []call.HandoverID{random.Pick[call.HandoverID](g.rand, 1, 2, 3)}
	}
	if g.rarely("drain") {
		report.Drain = &call.Drain{}
	}
	return report
}
