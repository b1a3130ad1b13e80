package compaction

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/host"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

type oneTopic struct{ model.Catalog }

func (oneTopic) TopicByID(model.TopicID) (*model.Topic, bool) {
	return &model.Topic{Name: "t", Cleanup: model.Cleanup{Policy: model.CleanupCompact}}, true
}

func (oneTopic) Topic(string) (*model.Topic, bool) {
	return &model.Topic{Partitions: []model.GroupID{2}}, true
}

// fakeHost serves reads of one message, and refuses writes while it is full.
type fakeHost struct {
	host.Group
	now    model.Mono
	full   bool
	passes int
}

func (h *fakeHost) Now() model.Mono           { return h.now }
func (*fakeHost) Catalog() model.Catalog      { return oneTopic{} }
func (*fakeHost) Backup() host.BackupProgress { return host.BackupProgress{} }
func (h *fakeHost) Compactions() *int         { return &h.passes }
func (*fakeHost) Submit(j *work.Job)          { j.Run(); j.Done() }

func (h *fakeHost) Call(_ model.GroupID, req call.Request, then func(call.Response, *model.Error)) {
	if _, ok := req.(*call.Read); ok {
		v := batch.Encode([]batch.Message{{Key: []byte("k")}}, batch.Options{})
		v.Stamp(0, 1)
		then(&call.ReadResult{Run: v}, nil)
	} else if h.full {
		then(nil, model.Errorf(model.ResourceExhausted, "the disk is full"))
	} else {
		then(&call.Appended{}, nil)
	}
}

// fakeLog has a backlog of one message.
type fakeLog struct{ index Index }

func (l *fakeLog) Index() *Index                             { return &l.index }
func (*fakeLog) Start() model.Offset                         { return 0 }
func (*fakeLog) Aged() model.Wall                            { return 1 }
func (*fakeLog) AgedAt(model.Offset) model.Wall              { return 1 }
func (*fakeLog) Backlog(time.Duration, model.Offset) Backlog { return Backlog{End: 1, Bytes: 1} }
func (*fakeLog) Propose(*Step) bool                          { return true }
func (*fakeLog) Wake()                                       {}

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
