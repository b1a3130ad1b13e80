package gateway

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/gaps"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file connects core/internal/gaps to the gateway.

// olderGapsWait bounds the search for the gaps that messages follow. They can be in an object store that hangs.
const olderGapsWait = time.Second

// gapFinder searches one partition for a request.
type gapFinder lookupHost

// find calls then with the gaps from an offset on. With an error, some of them are missing.
func (f gapFinder) find(log gaps.Log, from model.Offset, then func(*gaps.Search, *model.Error)) {
	search := f.g.gaps.Search(f.g.h.Catalog(), f.group, log)
	var advance func()
	advance = func() {
		req := search.NextRead(log, from)
		if req == nil {
			then(search, nil)
			return
		}
		lookupHost(f).Ask(req, func(resp call.Response, err *model.Error) {
			if err := search.Take(req, resp, err); err != nil {
				then(search, err)
				return
			}
			advance()
		})
	}
	advance()
}

// findLast calls then with gaps that include the one at the end of the log, if there is one.
func (f gapFinder) findLast(log gaps.Log, then func(call.Gaps, *model.Error)) {
	f.find(log, log.Next, func(search *gaps.Search, err *model.Error) {
		if err != nil && err.Code == model.DataLoss {
			err = nil // a seek to the end is how consumers get past such damage
		}
		then(search.Found(log), err)
	})
}

// hideLast returns the handler of a Locate's outcome. It passes it on without a gap at the end of the log.
func (f gapFinder) hideLast(then func(call.Response, *model.Error)) func(call.Response, *model.Error) {
	return func(resp call.Response, err *model.Error) {
		l, _ := resp.(*call.Located)
		if err != nil || !gaps.MayEndAt(l.HighWatermark) {
			then(resp, err)
			return
		}
		f.findLast(gaps.Log{Start: l.LogStart, Next: l.HighWatermark}, func(found call.Gaps, err *model.Error) {
			if err != nil {
				then(nil, err)
				return
			}
			l.Gaps = found
			l.HighWatermark = found.HighWatermark(l.LogStart, l.HighWatermark)
			if l.Offset >= l.HighWatermark {
				l.Offset = l.HighWatermark
				l.OldestTime = 0
			}
			then(l, nil)
		})
	}
}

// addOlder adds the other gaps to a result of hideLast. It fails only if it lacks one from an offset on.
func (f gapFinder) addOlder(l *call.Located, required model.Offset, then func(*model.Error)) {
	now := f.g.h.Now()
	f.deadline = now.Add(min(olderGapsWait, f.deadline.Sub(now)/2))
	log := gaps.Log{Start: l.LogStart, Next: l.LastPosition()}
	f.find(log, log.Start, func(search *gaps.Search, err *model.Error) {
		l.Gaps = search.Found(log)
		if err == nil || search.NextRead(log, required) == nil {
			then(nil)
			return
		}
		then(model.Errorf(model.Unavailable, "cannot tell which offsets a recovery has skipped: %s", err.Message))
	})
}

// locateForLag is a Locate whose result can count the messages from an offset on.
func (f gapFinder) locateForLag(req *call.Locate, from model.Offset, then func(*call.Located, *model.Error)) {
	f.g.askUntil(f.rq, f.group, req, f.deadline, func(resp call.Response, err *model.Error) {
		if err != nil {
			then(nil, err)
			return
		}
		l := resp.(*call.Located)
		f.addOlder(l, from, func(err *model.Error) {
			if err != nil {
				then(nil, err)
				return
			}
			then(l, nil)
		})
	})
}

// locateCursor is locateForLag whose OldestTime is that of the first message from the cursor on.
func (f gapFinder) locateCursor(cursor model.Offset, then func(*call.Located, *model.Error)) {
	req := &call.Locate{Where: model.Start{Kind: model.StartOffsets}, Offset: cursor}
	f.locateForLag(req, cursor, func(l *call.Located, err *model.Error) {
		hasTimeOfGap := err == nil && l.Offset < l.HighWatermark && l.Gaps.Skip(l.Offset) > l.Offset
		if hasTimeOfGap {
			f.locateCursor(l.Gaps.Skip(l.Offset), then)
			return
		}
		then(l, err)
	})
}

// refuseRead responds with the error of a read. If that names the end of the log, it leaves a gap out.
func (f gapFinder) refuseRead(offset model.Offset, refusal *model.Error) {
	if refusal.Code != model.OutOfRange || !gaps.MayEndAt(refusal.End) {
		f.g.reply(f.rq, nil, refusal)
		return
	}
	// The refusal stands even if the search fails.
	f.findLast(gaps.Log{Start: refusal.Start, Next: refusal.End}, func(found call.Gaps, _ *model.Error) {
		end := found.HighWatermark(refusal.Start, refusal.End)
		err := model.Reasoned(model.OutOfRange, refusal.Reason, 0,
			"offset %d is outside the log; the partition holds [%d, %d)", offset, refusal.Start, end)
		err.Start, err.End = refusal.Start, end
		f.g.reply(f.rq, nil, err)
	})
}

// replyToFetch responds to a fetch. At the end of a log that ends with a gap, the reader keeps its position.
func (f gapFinder) replyToFetch(out *call.FetchResult, log gaps.Log) {
	if !gaps.MayEndAt(log.Next) {
		f.g.reply(f.rq, out, nil)
		return
	}
	f.findLast(log, func(found call.Gaps, err *model.Error) {
		if err != nil {
			f.g.reply(f.rq, nil, err)
			return
		}
		out.HighWatermark = max(found.HighWatermark(log.Start, log.Next), out.Offset)
		out.Next = min(out.Next, out.HighWatermark)
		f.g.reply(f.rq, out, nil)
	})
}
