package schedule

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/model"
)

// stagingCatalog has every topic, except that the staging topic can be nil.
type stagingCatalog struct {
	grouptest.EmptyCatalog
	staging *model.Topic
}

func (c stagingCatalog) Topic(name string) (*model.Topic, bool) {
	if name == model.StagingName("orders") {
		return c.staging, c.staging != nil
	}
	return &model.Topic{Name: name}, true
}

// fakeGateway is a RequestHost that learns of the staging topic only in a refresh. Its log has one message per batch.
type fakeGateway struct {
	local, latest stagingCatalog
	end           model.Offset
	open          []model.Offset
	lostBelow     model.Offset // earlier offsets cannot be read

	result call.ClientResult
	err    *model.Error
}

func newFakeGateway(end model.Offset, open ...model.Offset) *fakeGateway {
	staging := &model.Topic{ID: 2, Partitions: []model.GroupID{model.FirstPartitionGroup}}
	return &fakeGateway{latest: stagingCatalog{staging: staging}, end: end, open: open}
}

func (g *fakeGateway) Catalog() call.Catalog                       { return g.local }
func (g *fakeGateway) FindTopic(_ string, then func(*model.Topic)) { then(&model.Topic{}) }

func (g *fakeGateway) WithFreshCatalog(then func(call.Catalog)) {
	g.local = g.latest
	then(g.local)
}

func (g *fakeGateway) Reply(result call.ClientResult, err *model.Error) {
	g.result = result
	g.err = err
}

func (g *fakeGateway) Send(_ model.GroupID, req call.Request, _ time.Duration, then func(call.Response, *model.Error)) {
	offset := req.(*call.Read).Offset
	if offset < g.lostBelow {
		then(nil, &model.Error{Code: model.DataLoss, End: g.lostBelow})
		return
	}
	v := batch.Encode([]batch.Message{Encode(&call.ScheduledMessage{Due: 1})}, batch.Options{})
	v.Stamp(offset, 0)
	then(&call.ReadResult{Run: v, Next: offset + 1}, nil)
}

func (g *fakeGateway) Call(_ model.GroupID, req call.Request, then func(call.Response)) {
	if transfer, ok := req.(*call.Transfer); ok {
		isClosed := func(id model.Offset) bool { return !slices.Contains(g.open, id) }
		then(&call.Transferred{Closed: slices.DeleteFunc(transfer.Offsets, isClosed)})
		return
	}
	then(&call.OpenOffsets{Offsets: g.open, Count: uint64(len(g.open)), End: g.end})
}

func (g *fakeGateway) list(t *testing.T, from model.Offset) *call.ListScheduledResult {
	t.Helper()
	List(g, &call.ListScheduled{Topic: "orders", From: from})
	if g.err != nil {
		t.Fatal(g.err)
	}
	return g.result.(*call.ListScheduledResult)
}

func TestCancelIgnoresFinishedMessagesAndThoseOfOtherTopics(t *testing.T) {
	g := newFakeGateway(3, 1, 2)
	Cancel(g, &call.CancelScheduled{Topic: "orders", IDs: []string{"2-0-0", "2-0-1", "9-0-2"}})
	out, ok := g.result.(*call.CancelScheduledResult)
	if !ok || !slices.Equal(out.Canceled, []string{"2-0-1"}) {
		t.Errorf("got %+v, error %v", g.result, g.err)
	}
}

func TestATopicWithoutAStagingTopicHasAnEmptyList(t *testing.T) {
	g := &fakeGateway{}
	if page := g.list(t, 0); len(page.Messages) > 0 || page.Next != 0 {
		t.Errorf("got %+v", page)
	}
}

func TestAPageEndsAfterALimitedNumberOfReads(t *testing.T) {
	g := newFakeGateway(maxListReads+1, maxListReads)
	first := g.list(t, 0)
	if len(first.Messages) > 0 || first.Next != maxListReads {
		t.Fatalf("the first page is %+v", first)
	}
	if last := g.list(t, first.Next); len(last.Messages) != 1 || last.Next != 0 {
		t.Errorf("the last page is %+v", last)
	}
}

func TestAListContinuesAfterLostMessages(t *testing.T) {
	g := newFakeGateway(3, 0, 2)
	g.lostBelow = 2
	if page := g.list(t, 0); len(page.Messages) != 1 || page.Problem == "" {
		t.Errorf("got %+v", page)
	}
}
