package gateway

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file has an operator's calls that pause delivery and skip a message.

// principal returns the request's caller, or "" without authentication.
func (rq *request) principal() string {
	if rq.guard == nil {
		return ""
	}
	return rq.guard.Caller.Principal
}

func pauseSubscription(g *Gateway, rq *request, c *call.PauseSubscription) {
	switch {
	case c.Resume && c.For != 0:
		g.reply(rq, nil, model.Invalid("duration", "applies only to a pause"))
		return
	case c.For < 0 || c.For > call.MaxPause:
		g.reply(rq, nil, model.Invalid("duration", "is %v; use at most 30 days, or omit it to pause until a resume", c.For))
		return
	}
	g.subscription(rq, c.Subscription, named{}, func(s *model.Subscription, _ *model.Topic) {
		req := &call.PauseDelivery{Target: g.targetOf(s), Resume: c.Resume, For: c.For, By: rq.principal()}
		g.forward(rq, s.Coordinator, req)
	})
}

func skipMessage(g *Gateway, rq *request, c *call.SkipMessage) {
	if _, _, err := model.SplitRef("subscription", c.Subscription); err != nil {
		g.reply(rq, nil, err)
		return
	}
	look := func(catalog model.Catalog) (subscribed, *model.Error) {
		names := partitionsOf("partition", []call.PartitionOffset{c.PartitionOffset})
		found, err := lookSubscription(c.Subscription, names)(catalog)
		if err == nil && !c.Discard {
			err = checkDeadLetterTopic(catalog, found.s)
		}
		return found, err
	}
	fresh(g, rq, look, func(f subscribed) {
		finder := gapFinder{g, rq, f.t.Partitions[c.Partition], rq.deadline}
		finder.locateCursor(c.Offset, func(l *call.Located, err *model.Error) {
			if err == nil {
				err = checkStored(c.PartitionOffset, l)
			}
			if err != nil {
				g.reply(rq, nil, err)
				return
			}
			result := &call.SkipMessageResult{}
			if !c.Discard {
				result.DeadLetterTopic = f.s.Settings.DeadLetterTopic
			}
			req := &call.SkipDelivery{Target: g.targetOf(f.s), PartitionOffset: c.PartitionOffset, Discard: c.Discard,
				By: rq.principal()}
			askFor(g, rq, f.s.Coordinator, req, func(*call.Empty) { g.reply(rq, result, nil) })
		})
	})
}

func checkDeadLetterTopic(catalog model.Catalog, s *model.Subscription) *model.Error {
	if s.Settings.DeadLetterTopic == "" {
		return model.Errorf(model.FailedPrecondition,
			"subscription %s has no dead-letter topic; set one, or pass discard to drop the message", s.Ref())
	}
	if _, exists := catalog.Topic(s.Settings.DeadLetterTopic); !exists {
		return model.Errorf(model.FailedPrecondition,
			"the dead-letter topic of %s does not exist; create it, or pass discard to drop the message", s.Ref())
	}
	return nil
}

// checkStored refuses an offset that has no message. A skip would otherwise hit a message that is published later.
func checkStored(at call.PartitionOffset, l *call.Located) *model.Error {
	isInLog := l.LogStart <= at.Offset && at.Offset < l.HighWatermark
	if isInLog && l.Gaps.Skip(at.Offset) == at.Offset {
		return nil
	}
	return model.Errorf(model.OutOfRange, "partition %d has no message at offset %d; it holds [%d, %d)",
		at.Partition, at.Offset, l.LogStart, l.HighWatermark)
}
