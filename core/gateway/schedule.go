package gateway

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/schedule"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxListReads bounds the reads of one ListScheduled that find no pending message.
const maxListReads = 16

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
		var v batch.View
		topic := *t
		g.node.Submit(&work.Job{
			Flow: work.Flow{Topic: t.ID, Publish: true}, Bytes: size, Inline: size <= work.InlineBytes, Canceled: rq.ended,
			Run: func() { v, err = encodeScheduled(c, times, &topic) },
			Done: func() {
				if err != nil {
					g.reply(rq, nil, err)
					return
				}
				g.withStaging(rq, &topic, func(staging *model.Topic) { g.stage(rq, c, staging, v, times) })
			},
		})
	})
}

func (g *Gateway) dueTimes(messages []call.ScheduledMessage) ([]model.Wall, *model.Error) {
	now, known := g.node.DelayStart()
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

func encodeScheduled(c *call.Schedule, times []model.Wall, t *model.Topic) (batch.View, *model.Error) {
	records := make([]batch.Message, len(c.Messages))
	for i := range c.Messages {
		records[i] = c.Messages[i].Message
	}
	if err := checkMessages(records, maxMessage(t)); err != nil {
		return nil, err
	}
	for i, m := range c.Messages {
		m.Due = times[i]
		records[i] = schedule.Encode(&m)
	}
	v := batch.Encode(records, batch.Options{Producer: c.Producer, Epoch: c.Epoch, Sequence: c.Sequence})
	return v, checkBatchSize(v, t)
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

func (g *Gateway) stage(rq *request, c *call.Schedule, staging *model.Topic, v batch.View, times []model.Wall) {
	askFor(g, rq, staging.Partitions[0], &call.Append{Batch: v, Start: c.Start}, func(a *call.Appended) {
		out := &call.ScheduleResult{IDs: make([]string, len(times)), Times: times, Duplicate: a.Duplicate}
		for i := range times {
			if out.IDs[i] = schedule.FormatID(staging, a.Base+model.Offset(i)); a.Duplicate {
				times[i] = c.Messages[i].Due
			}
		}
		g.reply(rq, out, nil)
	})
}

// staging runs then with a topic's staging topic, or with nil if it has never had a scheduled message.
func (g *Gateway) staging(rq *request, topic string, then func(*model.Topic)) {
	g.topic(rq, topic, named{}, func(*model.Topic) {
		if t, ok := g.h.Catalog().Topic(model.StagingName(topic)); ok {
			then(t)
			return
		}
		fresh(g, rq, lookTopic(topic, named{}), func(*model.Topic) {
			t, _ := g.h.Catalog().Topic(model.StagingName(topic))
			then(t)
		})
	})
}

func (g *Gateway) cancelScheduled(rq *request, c *call.CancelScheduled) {
	if n := len(c.IDs); n == 0 || n > model.MaxScheduleMessages {
		g.reply(rq, nil, model.Invalid("ids", "has %d entries; send 1 to %d", n, model.MaxScheduleMessages))
		return
	}
	g.staging(rq, c.Topic, func(staging *model.Topic) {
		req, out := &call.Transfer{}, &call.CancelScheduledResult{}
		for _, text := range c.IDs {
			id, ok := schedule.ParseID(text)
			if !ok {
				g.reply(rq, nil, model.Invalid("ids", "%.40q is not the ID of a scheduled message", text))
				return
			}
			if staging != nil && schedule.FormatID(staging, id) == text {
				req.Offsets = append(req.Offsets, id)
			}
		}
		if len(req.Offsets) == 0 {
			g.reply(rq, out, nil)
			return
		}
		askFor(g, rq, staging.Partitions[0], req, func(t *call.Transferred) {
			for _, id := range t.Closed {
				out.Canceled = append(out.Canceled, schedule.FormatID(staging, id))
			}
			g.reply(rq, out, nil)
		})
	})
}

func (g *Gateway) listScheduled(rq *request, c *call.ListScheduled) {
	g.staging(rq, c.Topic, func(staging *model.Topic) {
		if staging == nil {
			g.reply(rq, &call.ListScheduledResult{}, nil)
			return
		}
		l := &listing{g: g, rq: rq, staging: staging, limit: int(min(cmp.Or(c.MaxMessages, 1000), model.MaxScheduleMessages))}
		askFor(g, rq, staging.Partitions[0], &call.ListOpen{}, func(o *call.OpenOffsets) {
			l.out.Pending, l.out.Problem, l.end = o.Count, o.Problem, o.End
			mayHaveLost := o.Problem != "" && compat.Active(g.h.Catalog()) >= compat.V4
			if c.From == 0 && mayHaveLost {
				l.listLost()
				return
			}
			l.read(max(c.From, o.LogStart))
		})
	})
}

// listing is a ListScheduled in progress. It reads the log until it finds pending messages.
type listing struct {
	g       *Gateway
	rq      *request
	staging *model.Topic
	limit   int
	reads   int
	end     model.Offset
	out     call.ListScheduledResult
}

func (l *listing) read(from model.Offset) {
	if more := from < l.end && l.out.Pending > 0; !more || len(l.out.Messages) > 0 || l.reads == maxListReads {
		if more {
			l.out.Next = from
		}
		l.g.reply(l.rq, &l.out, nil)
		return
	}
	l.reads++
	req := &call.Read{Offset: from, MaxBytes: defaultBytes}
	l.g.ask(l.rq, l.staging.Partitions[0], req, 0, func(resp call.Response, err *model.Error) {
		switch {
		case err == nil:
			l.filter(from, resp.(*call.ReadResult))
		case err.Reason == model.ReasonOffsetTooOld: // a compaction has moved the messages to the end
			l.end = err.End
			l.read(err.Start)
		case err.Code == model.DataLoss && err.End > from:
			l.skip(from, err)
		default:
			l.g.reply(l.rq, nil, err)
		}
	})
}

// listLost starts the first page with the messages that the leader cannot read.
func (l *listing) listLost() {
	req := &call.ListOpen{Lost: true, Limit: uint32(l.limit)}
	askFor(l.g, l.rq, l.staging.Partitions[0], req, func(o *call.OpenOffsets) {
		l.out.Lost = o.Count
		for _, id := range o.Offsets {
			l.out.LostIDs = append(l.out.LostIDs, schedule.FormatID(l.staging, id))
		}
		l.read(o.LogStart)
	})
}

// skip continues after a lost object or range. The leader may not have missed it yet, and then reports no problem.
func (l *listing) skip(from model.Offset, lost *model.Error) {
	askFor(l.g, l.rq, l.staging.Partitions[0], &call.ListOpen{From: from, To: lost.End}, func(o *call.OpenOffsets) {
		if o.Count > 0 && l.out.Problem == "" {
			l.out.Problem = "cannot read some scheduled messages: " + lost.Message
		}
		l.read(lost.End)
	})
}

func (l *listing) fail(err error) { l.g.reply(l.rq, nil, model.Errorf(model.DataLoss, "%v", err)) }

// filter adds the pending messages of a read to the page.
func (l *listing) filter(from model.Offset, res *call.ReadResult) {
	if res.IsGap() {
		l.read(res.Next)
		return
	}
	records, err := schedule.RecordsFrom(res.Run, from)
	if err != nil {
		l.fail(err)
		return
	}
	req := &call.ListOpen{Among: make([]model.Offset, 0, len(records))}
	for _, r := range records {
		req.Among = append(req.Among, r.ID)
		if r.Offset != r.ID {
			req.Among = append(req.Among, r.Offset)
		}
	}
	askFor(l.g, l.rq, l.staging.Partitions[0], req, func(o *call.OpenOffsets) {
		l.end = o.End
		slices.Sort(o.Offsets)
		isOpen := func(id model.Offset) bool {
			_, found := slices.BinarySearch(o.Offsets, id)
			return found
		}
		listed := map[model.Offset]bool{} // a page comes from one read
		for _, r := range records {
			if len(l.out.Messages) == l.limit {
				break
			}
			from = r.Offset + 1
			r.Identify(isOpen)
			if !isOpen(r.ID) {
				continue
			}
			// A compaction's copy shares the log with earlier records of its message until the trim, which
			// can wait long for the object store. The listing has passed an original that is still there.
			originalListed := r.Offset != r.ID && r.ID >= o.LogStart
			if originalListed || listed[r.ID] {
				continue
			}
			listed[r.ID] = true
			m, err := r.Message()
			if err != nil {
				l.fail(err)
				return
			}
			m.ID = schedule.FormatID(l.staging, r.ID)
			l.out.Messages = append(l.out.Messages, m)
		}
		l.read(from)
	})
}
