package partition

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// The host has no object store, so a request that turns to it fails with a known reason.
func TestEvictionDuringALocalReadRedirectsIt(t *testing.T) {
	h, m := lead(t, Limits{HotBytes: 1})
	fill(t, h, 3, time.Second)
	m.proposeRoll(h)
	fill(t, h, 3, time.Second)
	g := m.Segments()[0]
	seek := h.Call(&call.Locate{Where: model.Start{Kind: model.StartTime, Time: g.LastTime}})
	read := h.Call(&call.Read{Offset: 1})
	if h.FinishIndexes(); len(h.Reads) != 2 {
		t.Fatalf("%d local reads are in progress", len(h.Reads))
	}
	m.propose(h, nobody, command{kind: cmdTiered,
		ref: tier.Ref{End: 3, FirstTime: g.FirstTime, LastTime: g.LastTime, Bytes: g.Bytes}})
	m.propose(h, nobody, command{kind: cmdEvict, offset: 3})
	h.Commit(-1)
	h.FinishReads()
	wantErr(t, answered(t, h, seek).Err, model.Unavailable, model.ReasonObjectStore)
	wantErr(t, answered(t, h, read).Err, model.Unavailable, model.ReasonObjectStore)
}
