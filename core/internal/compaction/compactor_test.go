package compaction

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/internal/diskspace"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

type oneTopic struct{ grouptest.EmptyCatalog }

func (oneTopic) TopicByID(model.TopicID) (*model.Topic, bool) {
	return &model.Topic{Name: "t", Cleanup: model.Cleanup{Policy: model.CleanupCompact}}, true
}

func (oneTopic) Topic(string) (*model.Topic, bool) {
	return &model.Topic{Partitions: []model.GroupID{2}}, true
}

// fakeHost serves reads of messages with distinct keys, and refuses writes while it is full.
type fakeHost struct {
	group.Host
	now    model.Mono
	full   bool
	passes int

	maxChunks int // for which there is space; 0: any number

	slowFor time.Duration // appends take effect, but time out until this long after the start
	stored  []batch.View
}

func (h *fakeHost) Now() model.Mono            { return h.now }
func (h *fakeHost) Rand() uint64               { return uint64(h.now) }
func (*fakeHost) Catalog() call.Catalog        { return oneTopic{} }
func (*fakeHost) Backup() group.BackupProgress { return group.BackupProgress{} }
func (h *fakeHost) Compactions() *int          { return &h.passes }
func (*fakeHost) Submit(j *work.Job)           { j.Run(); j.Done() }

func (h *fakeHost) AskThen(_ model.GroupID, req call.Request, then func(call.Response, *model.Error)) {
	if r, ok := req.(*call.Read); ok {
		v := batch.Encode([]batch.Message{{Key: fmt.Append(nil, "k", r.Offset)}}, batch.Options{})
		v.Stamp(r.Offset, 1)
		then(&call.ReadResult{Run: v}, nil)
	} else if h.full {
		then(nil, model.Errorf(model.ResourceExhausted, "the disk is full"))
	} else if r, ok := req.(*call.Append); ok {
		if h.maxChunks > 0 && len(h.stored) == h.maxChunks {
			then(nil, model.Reasoned(model.ResourceExhausted, model.ReasonDiskFull, 0, "no room"))
			return
		}
		then(h.append(r.Batch))
	} else {
		then(&call.Done{}, nil)
	}
}

func (h *fakeHost) append(v batch.View) (call.Response, *model.Error) {
	i := slices.IndexFunc(h.stored, func(s batch.View) bool {
		return v.Producer() != 0 && s.Producer() == v.Producer() && s.Epoch() == v.Epoch() && s.Sequence() == v.Sequence()
	})
	if i < 0 {
		i, h.stored = len(h.stored), append(h.stored, v)
	}
	if h.now.Sub(0) < h.slowFor {
		return nil, model.Reasoned(model.DeadlineExceeded, model.ReasonUnknownOutcome, 0, "no response")
	}
	return &call.Appended{Base: model.Offset(i)}, nil
}

// fakeLog has a backlog of one message.
type fakeLog struct {
	index     Index
	positions []model.Offset // of the proposed chunks
}

func (l *fakeLog) Index() *Index                             { return &l.index }
func (*fakeLog) Start() model.Offset                         { return 0 }
func (*fakeLog) Aged() model.Wall                            { return 1 }
func (*fakeLog) Time() model.Wall                            { return 1 }
func (*fakeLog) AgedAt(model.Offset) model.Wall              { return 1 }
func (*fakeLog) Backlog(time.Duration, model.Offset) Backlog { return Backlog{End: 1, Bytes: 1} }
func (*fakeLog) Wake()                                       {}

func (*fakeLog) ProposeMark(Mark) bool { return true }

func (l *fakeLog) Propose(s *Step) bool {
	l.positions = append(l.positions, s.Chunks[0].Position)
	return true
}

// The alert needs a stall of 30 minutes, during which many passes start and give up.
func TestStallLastsUntilAPassWrites(t *testing.T) {
	h := &fakeHost{now: 1, full: true}
	c := New(Config{StepBytes: 1 << 20}, h, &fakeLog{})
	run := func(d time.Duration) (slotWasFree bool) {
		for end := h.now.Add(d); h.now < end; h.now = h.now.Add(100 * time.Millisecond) {
			c.Advance()
			slotWasFree = slotWasFree || h.passes == 0
		}
		return slotWasFree
	}
	if !run(time.Hour) {
		t.Error("the failing pass never released its slot")
	}
	if s := c.Status(); s.StalledFor < 59*time.Minute || s.Problem != "the disk is full" {
		t.Errorf("after an hour with a full disk: stalled for %v, problem %q", s.StalledFor, s.Problem)
	}
	h.full = false
	run(time.Minute)
	if s := c.Status(); s.StalledFor != 0 || s.Problem != "" {
		t.Errorf("with free space: stalled for %v, problem %q", s.StalledFor, s.Problem)
	}
}

func TestRetriesOverASlowLinkStoreAChunkOnce(t *testing.T) {
	h, log := &fakeHost{now: 1, slowFor: 10 * time.Minute}, &fakeLog{}
	c := New(Config{StepBytes: 1 << 20}, h, log)
	for ; len(log.positions) < 2 && h.now.Sub(0) < time.Hour; h.now = h.now.Add(100 * time.Millisecond) {
		c.Advance()
		c.Applied(true)
	}
	if len(h.stored) != 2 || !slices.Equal(log.positions, []model.Offset{0, 1}) {
		t.Errorf("two passes stored %d chunks, and proposed the positions %v", len(h.stored), log.positions)
	}
}

// Each partition is due again as soon as its pass ends.
func TestBusyPartitionsLetOthersCompact(t *testing.T) {
	h, logs := &fakeHost{now: 1}, make([]fakeLog, maxPasses+3)
	compactors, next := make([]*Compactor, len(logs)), make([]model.Mono, len(logs))
	for i := range logs {
		h.now++
		compactors[i] = New(Config{StepBytes: 1 << 20, Rate: 100}, h, &logs[i])
	}
	for ; h.now.Sub(0) < 2*time.Minute; h.now = h.now.Add(10 * time.Millisecond) {
		for i, c := range compactors {
			for next[i] <= h.now || next[i] == model.Never { // calls and proposals complete at once
				c.Applied(true)
				next[i] = c.Advance()
			}
		}
	}
	for i := range logs {
		if n := len(logs[i].positions); n < 3 {
			t.Errorf("partition %d had %d passes in two minutes", i, n)
		}
	}
}

// longLog has a backlog of many messages.
type longLog struct{ fakeLog }

func (*longLog) Backlog(time.Duration, model.Offset) Backlog { return Backlog{End: 100, Bytes: 100} }

func TestAPassOnAFullDiskLetsOthersFreeSpace(t *testing.T) {
	h, log := &fakeHost{now: 1, maxChunks: 1}, &longLog{}
	c := New(Config{StepBytes: 1 << 10}, h, log)
	c.SetDisksFull(true)
	run := func(d time.Duration) {
		for end := h.now.Add(d); h.now < end; h.now = h.now.Add(10 * time.Millisecond) {
			c.Advance()
			c.Applied(true)
		}
	}
	run(giveUpAfter)
	if len(h.stored) > 0 || h.passes > 0 || c.Status().Problem == "" {
		t.Fatalf("a pass that frees nothing stored %d chunks at once; status %+v", len(h.stored), c.Status())
	}
	run(giveUpAfter / 2)
	if len(log.positions) != 1 {
		t.Errorf("the chunk that had space was proposed %d times", len(log.positions))
	}
	run(giveUpAfter)
	if s := c.Status(); h.passes > 0 || s.Problem != "no room" {
		t.Errorf("without space, %d slots are in use; status %+v", h.passes, s)
	}
}

type tieredCatalog struct{ oneTopic }

func (tieredCatalog) Tiering() model.Tiering { return model.Tiering{FirstTopic: 1} }

// tieredHost has every message in its backup, and the groups below nextSavedGroup.
type tieredHost struct {
	fakeHost
	nextSavedGroup model.Offset
}

func (*tieredHost) Catalog() call.Catalog { return tieredCatalog{} }
func (*tieredHost) Wall() model.Wall      { return 1 }

func (h *tieredHost) AskThen(g model.GroupID, req call.Request, then func(call.Response, *model.Error)) {
	_, describes := req.(*call.DescribeTier)
	switch {
	case !describes:
		h.fakeHost.AskThen(g, req, then)
	case g == model.MetaGroup:
		then(&call.TierStatus{BackupEnd: h.nextSavedGroup}, nil)
	default:
		then(&call.TierStatus{BackupEnd: 1000}, nil)
	}
}

// Otherwise a restore returns a topic that is not compacted, and whose messages are in chunks that it lacks.
func TestAStepWaitsUntilTheSavedCatalogHasTheChunkTopic(t *testing.T) {
	h, log := &tieredHost{fakeHost: fakeHost{now: 1}, nextSavedGroup: 2}, &fakeLog{}
	c := New(Config{StepBytes: 1 << 20}, h, log)
	run := func() {
		for end := h.now.Add(time.Minute); h.now < end; h.now = h.now.Add(100 * time.Millisecond) {
			c.Advance()
		}
	}
	run()
	if len(log.positions) > 0 || c.Status().Problem == "" {
		t.Fatalf("%d steps were proposed before the catalog was saved; status %+v", len(log.positions), c.Status())
	}
	h.nextSavedGroup = 3
	run()
	if len(log.positions) != 1 {
		t.Errorf("%d steps were proposed after the catalog was saved", len(log.positions))
	}
}

// lowDiskHost refuses the chunks that take more than its room while they are written.
type lowDiskHost struct {
	fakeHost
	room uint64
}

func (h *lowDiskHost) AskThen(g model.GroupID, req call.Request, then func(call.Response, *model.Error)) {
	if r, ok := req.(*call.Append); ok && diskspace.EntryCost(len(r.Batch)) > h.room {
		then(nil, model.Reasoned(model.ResourceExhausted, model.ReasonDiskFull, 0, "no room"))
		return
	}
	h.fakeHost.AskThen(g, req, then)
}

func TestChunksFitIntoTheRoomThatPublishesLeave(t *testing.T) {
	const freeLow = 16 << 10
	for name, fullAtStart := range map[string]bool{"the disks are full": true, "they fill during the pass": false} {
		t.Run(name, func(t *testing.T) {
			h := &lowDiskHost{fakeHost: fakeHost{now: 1}, room: freeLow / 4}
			log := &longLog{}
			c := New(Config{StepBytes: 1 << 20, FreeLow: freeLow}, h, log)
			c.SetDisksFull(fullAtStart)
			for len(log.positions) == 0 && h.now.Sub(0) < 5*time.Minute {
				c.Advance()
				if c.Status().Problem == "no room" {
					c.SetDisksFull(true)
				}
				h.now = h.now.Add(10 * time.Millisecond)
			}
			if len(log.positions) == 0 {
				t.Errorf("no step was proposed; status %+v", c.Status())
			}
		})
	}
}
