package gateway

import (
	"cmp"
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/schedule"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

// scheduleMessages appends one batch to the topic's staging log, which the first request creates.
func (g *Gateway) scheduleMessages(rq *request, c *call.Schedule) {
	if n := len(c.Messages); n == 0 || n > model.MaxScheduleMessages {
		g.reply(rq, nil, model.Invalid("messages", "has %d entries; send 1 to %d", n, model.MaxScheduleMessages))
		return
	}
	names, size := named{field: "partition"}, 0
	for i := range c.Messages {
		m := &c.Messages[i]
		if size += messageCost + m.Size(); m.HasPartition {
			names.highest = max(names.highest, m.Partition)
		}
	}
	g.opened(rq, c.Topic, 0, names, c.Producer, c.Epoch, func(t *model.Topic) {
		times, err := g.dueTimes(c.Messages)
		for i := 0; i < len(c.Messages) && err == nil && t.Cleanup.Compacts(); i++ {
			if len(c.Messages[i].Key) == 0 {
				err = missingKey("messages", i, t)
			}
		}
		if err != nil {
			g.reply(rq, nil, err)
			return
		}
		var staged *call.Append
		topic := *t
		g.h.Submit(&work.Job{
			Flow: work.Flow{Topic: t.ID, Publish: true}, Bytes: size, Inline: size <= work.InlineBytes, Canceled: rq.ended,
			Run: func() { staged, err = encodeScheduled(c, times, &topic) },
			Done: func() {
				if err != nil {
					g.reply(rq, nil, err)
					return
				}
				requestHost{g, rq}.allowIDs(len(staged.IDs) > 0, func() {
					g.withStaging(rq, &topic, func(staging *model.Topic) { g.stage(rq, c, staging, staged, times) })
				})
			},
		})
	})
}

func (g *Gateway) dueTimes(messages []call.ScheduledMessage) ([]model.Wall, *model.Error) {
	now, known := g.h.DelayStart()
	if !known {
		return nil, model.Reasoned(model.Unavailable, model.ReasonNoLeader, noLeaderPause,
			"this node cannot tell the time, because too few clocks agree with its own; retry or use another node")
	}
	times := make([]model.Wall, len(messages))
	for i := range messages {
		d := &messages[i]
		times[i] = max(now, cmp.Or(d.Due, now+model.Wall(d.Delay)))
		if d.Delay < 0 || d.Delay > model.MaxScheduleAhead || d.Due > now+model.Wall(model.MaxScheduleAhead) {
			return nil, model.Invalid(fmt.Sprintf("messages[%d]", i), "must be due within %d days",
				model.MaxScheduleAhead/(24*time.Hour))
		}
	}
	return times, nil
}

func encodeScheduled(c *call.Schedule, times []model.Wall, t *model.Topic) (*call.Append, *model.Error) {
	records := make([]batch.Message, len(c.Messages))
	for i := range c.Messages {
		records[i] = c.Messages[i].Message
	}
	if err := checkMessages(records, maxMessage(t)); err != nil {
		return nil, err
	}
	// The staging log drops the repeats. A release is a copy, which the topic always stores.
	ids := batch.IDsOf(records)
	for i, m := range c.Messages {
		m.Due = times[i]
		records[i] = schedule.Encode(&m)
	}
	v := batch.Encode(records, batch.Options{Producer: c.Producer, Epoch: c.Epoch, Sequence: c.Sequence})
	return &call.Append{Batch: v, Start: c.Start, IDs: ids}, checkBatchSize(v, t)
}

func (g *Gateway) withStaging(rq *request, t *model.Topic, then func(*model.Topic)) {
	found := func() bool {
		current, _ := g.h.Catalog().Topic(t.Name)
		staging, ok := g.h.Catalog().Topic(model.StagingName(t.Name))
		if ok = ok && current.ID == t.ID; ok {
			then(staging)
		}
		return ok
	}
	if g.h.Catalog() != nil && found() {
		return
	}
	g.ask(rq, model.MetaGroup, &call.CreateStaging{Topic: t.ID}, 0, func(resp call.Response, err *model.Error) {
		if err != nil {
			if err.Reason == model.ReasonUnknownOutcome { // no message was stored
				err = g.noLeader(model.MetaGroup, 0)
			}
			g.reply(rq, nil, err)
			return
		}
		g.waitCatalog(rq, resp.(*call.Done).MapVersion, func(err *model.Error) {
			if err != nil || !found() {
				g.reply(rq, nil, cmp.Or(err, model.Errorf(model.NotFound, "the topic was deleted during the request")))
			}
		})
	})
}

func (g *Gateway) stage(rq *request, c *call.Schedule, staging *model.Topic, req *call.Append, times []model.Wall) {
	askFor(g, rq, staging.Partitions[0], req, func(a *call.Appended) {
		out := &call.ScheduleResult{IDs: make([]string, len(times)), Times: times, Duplicate: a.Duplicate}
		if len(a.Repeats) > 0 {
			out.Repeated = make([]bool, len(times))
		}
		for i := range times {
			offset, isRepeat := batch.Locate(i, a.Base, a.Repeats)
			out.IDs[i] = schedule.FormatID(staging, offset)
			if isRepeat {
				out.Repeated[i] = true
				times[i] = 0
			} else if a.Duplicate {
				times[i] = c.Messages[i].Due
			}
		}
		g.reply(rq, out, nil)
	})
}
