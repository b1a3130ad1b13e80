package gateway

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file has an operator's calls that pause delivery and skip messages.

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
	if c.End != 0 && c.End <= c.Offset {
		g.reply(rq, nil, model.Invalid("range", "ends at offset %d, before its first offset %d", c.End-1, c.Offset))
		return
	}
	look := func(catalog call.Catalog) (subscribed, *model.Error) {
		names := partitionsOf("partition", []call.PartitionOffset{c.PartitionOffset})
		found, err := lookSubscription(c.Subscription, names)(catalog)
		if err == nil && rq.guard != nil {
			err = g.check(rq.guard) // a refresh can change the dead-letter topic
		}
		if err == nil && !c.Discard {
			err = checkDeadLetterTopic(catalog, found.s)
		}
		return found, err
	}
	fresh(g, rq, look, func(f subscribed) {
		s := skip{gapFinder{g, rq, f.t.Partitions[c.Partition], rq.deadline}, f, c}
		s.locateCursor(c.Offset, func(l *call.Located, err *model.Error) {
			switch {
			case err != nil:
				g.reply(rq, nil, err)
			case c.End == 0:
				s.one(l)
			default:
				s.all(l)
			}
		})
	})
}

// skip is a SkipMessage in progress.
type skip struct {
	gapFinder
	subscribed
	call *call.SkipMessage
}

func (s skip) one(l *call.Located) {
	at := s.call.PartitionOffset
	if err := checkStored(at, l); err != nil {
		s.g.reply(s.rq, nil, err)
		return
	}
	s.findMessages(at.Offset, at.Offset+1, l.Gaps, func(messages []call.Range) {
		if len(messages) == 0 {
			s.g.reply(s.rq, nil, model.Errorf(model.FailedPrecondition, "offset %d of partition %d is not a message of "+
				"%s: the filter excludes it, or compaction has removed it", at.Offset, at.Partition, s.s.Ref()))
			return
		}
		s.send(nil)
	})
}

func (s skip) all(l *call.Located) {
	c := s.call
	if c.End > l.HighWatermark {
		s.g.reply(s.rq, nil, checkStored(call.PartitionOffset{Partition: c.Partition, Offset: c.End - 1}, l))
		return
	}
	from := max(c.Offset, l.LogStart)
	if count := l.Gaps.Count(from, c.End); count > call.MaxSkipRange {
		s.g.reply(s.rq, nil, model.Invalid("range", "has %d offsets; skip at most %d at a time, or seek past them",
			count, call.MaxSkipRange))
		return
	}
	s.findMessages(from, c.End, l.Gaps, s.send)
}

// findMessages calls then with the offsets of [from, to) that a pull of the subscription could get. A dead letter of
// any other message would show it to readers whom the filter keeps from it.
func (s skip) findMessages(from, to model.Offset, gaps call.Gaps, then func([]call.Range)) {
	filter := s.s.Settings.Filter
	hasAll := filter == "" && !s.t.Cleanup.Compacts()
	// A discard reads nothing. It then works for damaged messages, and its count tells a caller who may not consume
	// nothing about their attributes.
	if hasAll || s.call.Discard {
		then(appendOutside(nil, from, to, gaps))
		return
	}
	var found []call.Range
	var readFrom func(model.Offset)
	readFrom = func(offset model.Offset) {
		if offset >= to {
			then(found)
			return
		}
		req := &call.Read{Offset: offset, Leader: true, Filter: filter, MaxMessages: uint32(gaps.Count(offset, to))}
		askFor(s.g, s.rq, s.group, req, func(res *call.ReadResult) {
			if res.Next <= offset {
				s.g.reply(s.rq, nil, model.Errorf(model.Unavailable, "offset %d cannot be read yet", offset))
				return
			}
			found = appendOutside(found, offset, min(res.Next, to), res.Filtered)
			readFrom(res.Next)
		})
	}
	readFrom(from)
}

// appendOutside appends the parts of [from, to) that are in none of the excluded ranges, which ascend.
func appendOutside(out []call.Range, from, to model.Offset, excluded []call.Range) []call.Range {
	for _, r := range excluded {
		if end := min(r.From, to); from < end {
			out = append(out, call.Range{From: from, To: end})
		}
		from = max(from, r.To)
	}
	if from < to {
		out = append(out, call.Range{From: from, To: to})
	}
	return out
}

// send has the coordinator skip the messages of a range, or else the call's one message.
func (s skip) send(messages []call.Range) {
	req := &call.SkipDelivery{Target: s.g.targetOf(s.s), PartitionOffset: s.call.PartitionOffset,
		Discard: s.call.Discard, By: s.rq.principal(), End: s.call.End}
	if len(messages) > 0 {
		req.Messages = &call.RangeList{Ranges: messages}
	}
	askFor(s.g, s.rq, s.s.Coordinator, req, func(resp call.Response) {
		result := &call.SkipMessageResult{Count: 1}
		if skipped, isRange := resp.(*call.MessagesSkipped); isRange {
			result.Count = skipped.Count
		}
		if !s.call.Discard {
			result.DeadLetterTopic = s.s.Settings.DeadLetterTopic
		}
		s.g.reply(s.rq, result, nil)
	})
}

func checkDeadLetterTopic(catalog call.Catalog, s *model.Subscription) *model.Error {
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
