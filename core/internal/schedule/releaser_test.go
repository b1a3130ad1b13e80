package schedule

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/nodelimit"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/model"
)

// heldRead is a host whose read waits for the test's response.
type heldRead struct {
	group.Host
	now     model.Mono
	respond func(call.Response, *model.Error)
}

func (h *heldRead) Now() model.Mono                 { return h.now }
func (h *heldRead) ClusterTime() (model.Wall, bool) { return model.Wall(h.now), true }
func (h *heldRead) Catalog() call.Catalog           { return noTopics{} }

func (h *heldRead) AskThen(_ model.GroupID, _ call.Request, then func(call.Response, *model.Error)) {
	h.respond = then
}

type noTopics struct{ call.Catalog }

func (noTopics) TopicByID(model.TopicID) (*model.Topic, bool) { return nil, false }

// oneRecordLog has the offset 0, until it is trimmed.
type oneRecordLog struct {
	Log
	start  model.Offset
	outbox outbox.State
}

func (l *oneRecordLog) LogStart() model.Offset   { return l.start }
func (l *oneRecordLog) LocalStart() model.Offset { return l.start }
func (l *oneRecordLog) ClosedEnd() model.Offset  { return 1 }
func (l *oneRecordLog) Next() model.Offset       { return 1 }
func (l *oneRecordLog) Outbox() *outbox.State    { return &l.outbox }
func (l *oneRecordLog) Wake()                    {}

func TestAFailedReadIsAProblemOnlyWhileItsRecordsAreNeeded(t *testing.T) {
	// The only message was canceled before a pass loaded it, so its chunk still asks for a read.
	log := &oneRecordLog{}
	log.outbox.Open.CloseBelow(1)
	r := NewReleaser(log, &model.Topic{Partitions: []model.GroupID{1}}, Limits{}, &nodelimit.Scheduling{})
	r.indexed = 1
	r.chunks = []chunk{{to: 1, earliest: key{}}}
	r.unloaded = key{}
	h := &heldRead{}
	advance := func() {
		h.now = h.now.Add(time.Second)
		r.Advance(h)
	}

	advance()
	h.respond(nil, model.Errorf(model.Unavailable, "busy"))
	advance()
	if r.Problem() == "" {
		t.Error("no problem is reported while the read is repeated")
	}

	log.start = 1
	h.respond(nil, model.Reasoned(model.OutOfRange, model.ReasonOffsetTooOld, 0, "trimmed"))
	advance()
	if problem, overdue := r.Problem(), r.Overdue(model.Wall(time.Hour)); problem != "" || overdue != 0 {
		t.Errorf("with nothing left to read, the problem is %q and messages are %v overdue", problem, overdue)
	}
}
