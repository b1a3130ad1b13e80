package services

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
)

// This file reports the clients that a quota holds back. Only the nodes that they call know that.

// consumeQuota is the Field of the error for a read beyond the quota.
const consumeQuota = "consume_quota"

func (d *Dispatcher) recordThrottle(ctx context.Context, c call.Client, err *model.Error) {
	cause := RefusalCause{Reason: err.Message, Throttled: true}
	switch c := c.(type) {
	case *call.Pull:
		cause.Subscription = c.Subscription
	case *call.Fetch:
		cause.Topic = c.Topic
	default:
		return
	}
	if s := access.SessionOf(ctx); s != nil {
		d.Refusals.Record("throttled a consumer", cause, call.ClientInfo{Address: s.Remote(), Principal: s.Principal})
	}
}

// RecordPublishThrottle logs whose publishes a quota refuses, which the metrics do not say. The guard calls it, because
// it refuses large requests and Kafka's before they reach the dispatcher.
func (d *Dispatcher) RecordPublishThrottle(client call.ClientInfo, err *model.Error) {
	d.Refusals.Record("throttled a publisher", RefusalCause{Reason: err.Message, Throttled: true}, client)
}

// withThrottle amends a diagnosis with the newest of its consumers' throttled reads.
func withThrottle(found diagnosis.Diagnosis, throttles []*tapedeckv1.ConsumerRefusal) diagnosis.Diagnosis {
	if len(throttles) == 0 {
		return found
	}
	newest := throttles[0]
	return diagnosis.Throttle{Principal: newest.GetPrincipal(), Age: newest.GetAge().AsDuration()}.Amend(found)
}
