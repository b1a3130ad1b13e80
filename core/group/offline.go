package group

import (
	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/nodelimit"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// Offline is the host of a machine that replays a log outside a running replica. It never leads, has no clock,
// catalog, workers or object store, and keeps only the batches that a partition stores. Its zero value is ready.
type Offline struct {
	Batches [][]byte

	compactions int
	scheduling  nodelimit.Scheduling
	partlyRead  nodelimit.PartlyRead
}

var _ Host = (*Offline)(nil)

func leadersOnly() { assert.That(false, "only a leader acts on an entry") }

func (*Offline) Propose([]byte) bool {
	leadersOnly()
	return false
}

func (h *Offline) ProposePair(first, _ []byte) bool { return h.Propose(first) }

func (*Offline) Reply(Ref, call.Response, *model.Error)  { leadersOnly() }
func (*Offline) ReadIndex(Ref)                           { leadersOnly() }
func (*Offline) Ask(uint64, model.GroupID, call.Request) { leadersOnly() }
func (*Offline) AskThen(model.GroupID, call.Request, func(call.Response, *model.Error)) {
	leadersOnly()
}

func (*Offline) Submit(j *work.Job) {
	if j.Run != nil {
		j.Run()
	}
	j.Done()
}

func (h *Offline) SegmentAppend(b []byte)            { h.Batches = append(h.Batches, b) }
func (h *Offline) Compactions() *int                 { return &h.compactions }
func (h *Offline) Scheduling() *nodelimit.Scheduling { return &h.scheduling }
func (h *Offline) PartlyRead() *nodelimit.PartlyRead { return &h.partlyRead }

func (*Offline) ReserveIDs(int) *model.Error              { return nil }
func (*Offline) Now() model.Mono                          { return 0 }
func (*Offline) Wall() model.Wall                         { return 0 }
func (*Offline) WallTrusted() bool                        { return false }
func (*Offline) WallShared() bool                         { return false }
func (*Offline) MedianWall() model.Wall                   { return 0 }
func (*Offline) LastForwardStep() model.Wall              { return 0 }
func (*Offline) ClusterTime() (model.Wall, bool)          { return 0, false }
func (*Offline) Wake(model.Mono)                          {}
func (*Offline) Rand() uint64                             { return 0 }
func (*Offline) Catalog() call.Catalog                    { return nil }
func (*Offline) NotLeader() *model.Error                  { return nil }
func (*Offline) Leading() bool                            { return false }
func (*Offline) Probe(probe.Point)                        {}
func (*Offline) Note(string)                              {}
func (*Offline) Info(string)                              {}
func (*Offline) Exhausted() bool                          { return false }
func (*Offline) Backlogged(work.Flow) bool                { return false }
func (*Offline) Tier() *tier.Service                      { return nil }
func (*Offline) Backup() BackupProgress                   { return BackupProgress{} }
func (*Offline) LocalLogStart(model.GroupID) model.Offset { return 0 }
func (*Offline) ReserveDisk(int) *model.Error             { return nil }
func (*Offline) SegmentRoll(model.Offset)                 {}
func (*Offline) SegmentDrop(model.Offset)                 {}
func (*Offline) SegmentSkip(model.Offset)                 {}
func (*Offline) Read(uint64, model.Offset, int)           {}
func (*Offline) ReadAt(uint64, model.Wall)                {}
