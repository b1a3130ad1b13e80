package watch

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// startRead waits for a partition's next message with a read at its leader. The offset is a request's, and
// nothing has shown that the log reaches it. A request at a lower one must read, so it becomes the view's end.
func (w *Watcher) startRead(p *partition, offset model.Offset) {
	w.probe.Hit(probe.WatchByRead)
	p.remote.isRead = true
	w.setView(p, View{End: offset, State: Watched})
	req := &call.Read{
		Offset:      offset,
		MaxBytes:    1,
		Wait:        pollWait,
		Filter:      "false", // keeps the batch out of the response
		Unconfirmed: compat.Active(w.h.Catalog()) >= compat.V4,
	}
	w.h.Call("", p.group, req, func(resp call.Response, err *model.Error) {
		p.remote.isRead = false
		w.takeRead(p, offset, resp, err)
		w.table.Wake()
	})
}

func (w *Watcher) takeRead(p *partition, offset model.Offset, resp call.Response, err *model.Error) {
	r := p.remote
	if err != nil {
		// The end is 0 unless the offset was out of range. Whether the read or the messages failed, a request can tell.
		w.setView(p, View{End: err.End, State: Watched})
		w.pause(p)
		return
	}
	result := resp.(*call.ReadResult)
	end := max(result.Next, result.HighWatermark)
	isWanted := !p.replica.Led && (r.wasUsed || p.hasWaiters())
	if end == offset && isWanted && !w.usesSessions() {
		w.startRead(p, offset)
		return
	}
	// Reads that followed a busy partition would double its cost, so the next one waits for a request.
	r.view.End = end
	w.release(p)
}
