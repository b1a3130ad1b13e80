package kafkagroup

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/model"
)

const firstPartition = model.FirstPartitionGroup

var (
	groupG      = call.GroupRef{Group: "g"}
	memberOfG   = call.GroupMemberRef{GroupRef: groupG, Member: "m"}
	errNoLeader = model.Reasoned(model.Unavailable, model.ReasonNoLeader, 0, "no leader")
)

// fakeCatalog has two coordinators, and the topic "orders" with two partitions.
type fakeCatalog struct {
	grouptest.EmptyCatalog
	version   uint64
	restoring bool
	orders    *model.Topic
	sub       *model.Subscription // may be nil
	share     model.ShareSettings // of every group
}

func (c *fakeCatalog) Version() uint64            { return c.version }
func (c *fakeCatalog) Tiering() model.Tiering     { return model.Tiering{Restoring: c.restoring} }
func (c *fakeCatalog) Topics() []*model.Topic     { return []*model.Topic{c.orders} }
func (c *fakeCatalog) ConfiguredGroups() []string { return []string{"g"} }

func (c *fakeCatalog) Topic(name string) (*model.Topic, bool) { return c.orders, name == c.orders.Name }

func (c *fakeCatalog) TopicByID(id model.TopicID) (*model.Topic, bool) {
	return c.orders, id == c.orders.ID
}

func (c *fakeCatalog) Subscription(ref string) (*model.Subscription, bool) {
	return c.sub, c.sub != nil && c.sub.Ref() == ref
}

func (c *fakeCatalog) Group(id model.GroupID) (*model.Group, bool) {
	return &model.Group{ID: id, Kind: model.GroupCoordinator}, id < model.FirstCoordinatorGroup+2
}

func (c *fakeCatalog) GroupConfig(name string) model.GroupConfig {
	return model.GroupConfig{Name: name, Share: c.share}
}

func (c *fakeCatalog) ShareGroups() []string {
	if c.sub == nil || c.sub.Settings.ShareGroup == "" {
		return nil
	}
	return []string{c.sub.Settings.ShareGroup}
}

func (c *fakeCatalog) ShareSubscriptions(group string) []*model.Subscription {
	if !slices.Contains(c.ShareGroups(), group) {
		return nil
	}
	return []*model.Subscription{c.sub}
}

// subscriptionOfG returns the subscription through which the share group "g" reads "orders".
func subscriptionOfG() *model.Subscription {
	return &model.Subscription{Topic: 1, TopicName: "orders", Name: model.ShareSubscriptionName("g"),
		Settings: model.SubscriptionSettings{Mode: model.ModeShared, ShareGroup: "g"}}
}

// fakeHost is a Host whose raft groups are the test. Everything except a call completes at once.
type fakeHost struct {
	t      *testing.T
	local  fakeCatalog
	latest fakeCatalog // what a refresh finds
	caller *auth.Caller

	refreshErr, rebuildErr, permissionErr *model.Error
	leaderless                            model.GroupID // calls to it fail at once

	refreshes int
	awaited   uint64 // the catalog version of the last WaitCatalog
	sent      []sentCall
	ended     bool
	result    call.ClientResult
	err       *model.Error
}

type sentCall struct {
	group model.GroupID
	req   call.Request
	wait  time.Duration
	then  func(call.Response, *model.Error)
}

// newHost returns a host whose catalog has version 10, and 11 after a refresh.
func newHost(t *testing.T) *fakeHost {
	orders := &model.Topic{ID: 1, Name: "orders", Partitions: []model.GroupID{firstPartition, firstPartition + 1}}
	return &fakeHost{
		t:      t,
		local:  fakeCatalog{version: 10, orders: orders},
		latest: fakeCatalog{version: 11, orders: orders},
	}
}

func (h *fakeHost) Catalog() call.Catalog               { return &h.local }
func (h *fakeHost) CheckCatalog() *model.Error          { return h.rebuildErr }
func (h *fakeHost) CheckPermission() *model.Error       { return h.permissionErr }
func (h *fakeHost) Ended() bool                         { return h.ended }
func (h *fakeHost) WithCatalog(then func(call.Catalog)) { then(&h.local) }

func (h *fakeHost) WithFreshCatalog(then func(call.Catalog)) {
	h.Refresh(func(err *model.Error) {
		if err != nil {
			h.Reply(nil, err)
			return
		}
		then(&h.local)
	})
}

func (h *fakeHost) Refresh(then func(*model.Error)) {
	h.refreshes++
	if h.refreshErr == nil {
		h.local = h.latest
	}
	then(h.refreshErr)
}

func (h *fakeHost) WaitCatalog(version uint64, then func(*model.Error)) {
	h.awaited = version
	then(h.refreshErr)
}

func (h *fakeHost) CheckReachable(g model.GroupID) *model.Error {
	if g == h.leaderless {
		return errNoLeader
	}
	return nil
}

func (h *fakeHost) Send(g model.GroupID, req call.Request, wait time.Duration, then func(call.Response, *model.Error)) {
	if err := h.CheckReachable(g); err != nil {
		then(nil, err)
		return
	}
	h.sent = append(h.sent, sentCall{g, req, wait, then})
}

func (h *fakeHost) Call(g model.GroupID, req call.Request, then func(call.Response)) {
	h.Send(g, req, 0, func(resp call.Response, err *model.Error) {
		if err != nil {
			h.Reply(nil, err)
			return
		}
		then(resp)
	})
}

func (h *fakeHost) LocateEnd(g model.GroupID, _ model.Offset, then func(*call.Located, *model.Error)) {
	if err := h.CheckReachable(g); err != nil {
		then(nil, err)
		return
	}
	then(&call.Located{HighWatermark: 100}, nil)
}

func (h *fakeHost) ResolveStart(_ *model.Topic, _ model.Start, then func([]model.Offset)) {
	then([]model.Offset{100, 100})
}

func (h *fakeHost) Caller() (auth.Caller, bool) {
	if h.caller == nil {
		return auth.Caller{}, false
	}
	return *h.caller, true
}

func (h *fakeHost) Reply(result call.ClientResult, err *model.Error) {
	if h.ended {
		h.t.Fatalf("a second reply: %+v, error %v", result, err)
	}
	h.ended = true
	h.result = result
	h.err = err
}

// next takes the oldest call that the test has not seen, which must have the request type T.
func next[T call.Request](h *fakeHost) (T, sentCall) {
	h.t.Helper()
	if len(h.sent) == 0 {
		h.t.Fatalf("no call was sent; the reply is %+v, error %v", h.result, h.err)
	}
	sent := h.sent[0]
	h.sent = h.sent[1:]
	req, ok := sent.req.(T)
	if !ok {
		h.t.Fatalf("got a %T, want a %T", sent.req, req)
	}
	return req, sent
}

// respond completes the next call, which must have the request type T.
func respond[T call.Request](h *fakeHost, resp call.Response, err *model.Error) T {
	h.t.Helper()
	req, sent := next[T](h)
	sent.then(resp, err)
	return req
}

// forgetGroup responds like a coordinator that does not have the group.
func (h *fakeHost) forgetGroup() {
	h.t.Helper()
	respond[*call.GetGroup](h, nil, model.Errorf(model.NotFound, "no such group"))
}

// resultOf returns the result of a request that has succeeded, and has left no call.
func resultOf[T call.ClientResult](h *fakeHost) T {
	h.t.Helper()
	result, ok := h.result.(T)
	if !ok || h.err != nil || len(h.sent) > 0 {
		h.t.Fatalf("got %+v, error %v and %d further calls; want a %T", h.result, h.err, len(h.sent), result)
	}
	return result
}

// wantError checks that the request has failed, and has left no call.
func (h *fakeHost) wantError(want *model.Error) {
	h.t.Helper()
	if h.err == nil || h.err.Code != want.Code || h.err.Reason != want.Reason {
		h.t.Fatalf("got %+v, error %v; want %v with reason %q", h.result, h.err, want.Code, want.Reason)
	}
	if len(h.sent) > 0 {
		h.t.Fatalf("a %T was sent", h.sent[0].req)
	}
}
