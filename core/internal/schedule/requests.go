package schedule

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file serves a client's calls that list and cancel scheduled messages, at the node that receives them.

const (
	defaultPageMessages = 1000
	listReadBytes       = 1 << 20
	// maxListReads bounds the reads of one ListScheduled that find no pending message.
	maxListReads = 16
)

// RequestHost is the gateway as one request sees it. The end of the request cancels the calls in progress.
type RequestHost interface {
	// Catalog returns the local catalog, which can be behind.
	Catalog() call.Catalog
	// WithFreshCatalog runs then with a catalog that has all changes committed so far. A failure ends the request.
	WithFreshCatalog(then func(call.Catalog))
	// FindTopic runs then with a topic, after a refresh if the local catalog lacks it. A failure ends the request.
	FindTopic(name string, then func(*model.Topic))
	// Send calls a raft group's leader, with retries. The leader may hold the request for the wait.
	Send(g model.GroupID, req call.Request, wait time.Duration, then func(call.Response, *model.Error))
	// Call is Send without a wait. A failure ends the request.
	Call(g model.GroupID, req call.Request, then func(call.Response))
	// Reply ends the request.
	Reply(result call.ClientResult, err *model.Error)
}

// findStaging runs then with a topic's staging topic, or with nil if it has never had a scheduled message.
func findStaging(h RequestHost, topic string, then func(*model.Topic)) {
	h.FindTopic(topic, func(*model.Topic) {
		if staging, ok := h.Catalog().Topic(model.StagingName(topic)); ok {
			then(staging)
			return
		}
		// Another node may have just created it.
		h.WithFreshCatalog(func(catalog call.Catalog) {
			if _, err := model.ResolveTopic(catalog, topic, 0); err != nil {
				h.Reply(nil, err)
				return
			}
			staging, _ := catalog.Topic(model.StagingName(topic))
			then(staging)
		})
	})
}

// Cancel closes pending messages, and replies with the IDs of those that were still pending.
func Cancel(h RequestHost, c *call.CancelScheduled) {
	if n := len(c.IDs); n == 0 || n > model.MaxScheduleMessages {
		h.Reply(nil, model.Invalid("ids", "has %d entries; send 1 to %d", n, model.MaxScheduleMessages))
		return
	}
	findStaging(h, c.Topic, func(staging *model.Topic) {
		req := &call.Transfer{}
		for _, text := range c.IDs {
			id, ok := parseID(text)
			if !ok {
				h.Reply(nil, model.Invalid("ids", "%.40q is not the ID of a scheduled message", text))
				return
			}
			// The offset in an ID of another topic, or from before a restore, can belong to another message here.
			if staging != nil && FormatID(staging, id) == text {
				req.Offsets = append(req.Offsets, id)
			}
		}
		out := &call.CancelScheduledResult{}
		if len(req.Offsets) == 0 {
			h.Reply(out, nil)
			return
		}
		h.Call(staging.Partitions[0], req, func(resp call.Response) {
			for _, id := range resp.(*call.Transferred).Closed {
				out.Canceled = append(out.Canceled, FormatID(staging, id))
			}
			h.Reply(out, nil)
		})
	})
}

// List replies with a page of a topic's pending messages.
func List(h RequestHost, c *call.ListScheduled) {
	findStaging(h, c.Topic, func(staging *model.Topic) {
		if staging == nil {
			h.Reply(&call.ListScheduledResult{}, nil)
			return
		}
		limit := min(cmp.Or(c.MaxMessages, defaultPageMessages), model.MaxScheduleMessages)
		l := &listing{h: h, staging: staging, limit: int(limit)}
		l.listOpen(&call.ListOpen{}, func(o *call.OpenOffsets) {
			l.out.Pending = o.Count
			l.out.Problem = o.Problem
			l.end = o.End
			mayHaveLost := o.Problem != ""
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
	h       RequestHost
	staging *model.Topic
	limit   int
	reads   int
	end     model.Offset
	out     call.ListScheduledResult
}

func (l *listing) listOpen(req *call.ListOpen, then func(*call.OpenOffsets)) {
	l.h.Call(l.staging.Partitions[0], req, func(resp call.Response) { then(resp.(*call.OpenOffsets)) })
}

func (l *listing) read(from model.Offset) {
	hasMore := from < l.end && l.out.Pending > 0
	isPageComplete := len(l.out.Messages) > 0 || l.reads == maxListReads
	if !hasMore || isPageComplete {
		if hasMore {
			l.out.Next = from
		}
		l.h.Reply(&l.out, nil)
		return
	}
	l.reads++
	req := &call.Read{Offset: from, MaxBytes: listReadBytes}
	l.h.Send(l.staging.Partitions[0], req, 0, func(resp call.Response, err *model.Error) {
		switch {
		case err == nil:
			l.filter(from, resp.(*call.ReadResult))
		case err.Reason == model.ReasonOffsetTooOld: // a compaction has moved the messages to the end
			l.end = err.End
			l.read(err.Start)
		case err.Code == model.DataLoss && err.End > from:
			l.skip(from, err)
		default:
			l.h.Reply(nil, err)
		}
	})
}

// listLost starts the first page with the messages that the leader cannot read.
func (l *listing) listLost() {
	req := &call.ListOpen{Lost: true, Limit: uint32(l.limit)}
	l.listOpen(req, func(o *call.OpenOffsets) {
		l.out.Lost = o.Count
		for _, id := range o.Offsets {
			l.out.LostIDs = append(l.out.LostIDs, FormatID(l.staging, id))
		}
		l.read(o.LogStart)
	})
}

// skip continues after a lost object or range. The leader may not have missed it yet, and then reports no problem.
func (l *listing) skip(from model.Offset, lost *model.Error) {
	l.listOpen(&call.ListOpen{From: from, To: lost.End}, func(o *call.OpenOffsets) {
		if o.Count > 0 && l.out.Problem == "" {
			l.out.Problem = "cannot read some scheduled messages: " + lost.Message
		}
		l.read(lost.End)
	})
}

func (l *listing) fail(err error) { l.h.Reply(nil, model.Errorf(model.DataLoss, "%v", err)) }

// filter adds the pending messages of a read to the page.
func (l *listing) filter(from model.Offset, res *call.ReadResult) {
	if res.IsGap() {
		l.read(res.Next)
		return
	}
	records, err := RecordsFrom(res.Run, from)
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
	l.listOpen(req, func(o *call.OpenOffsets) {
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
			m.ID = FormatID(l.staging, r.ID)
			l.out.Messages = append(l.out.Messages, m)
		}
		l.read(from)
	})
}
