package client

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
	"github.com/tapedeck/tapedeck/net/callnet"
)

// pointing is a fake node that has one message for each pull, and names another.
type pointing struct {
	*fakeNode
	nearer string
	pulls  []uint64
}

func (p *pointing) GetSubscription(context.Context, *tapedeckv1.GetSubscriptionRequest,
) (*tapedeckv1.GetSubscriptionResponse, error) {
	long := &durationpb.Duration{Seconds: 3600}
	return &tapedeckv1.GetSubscriptionResponse{SessionTimeout: long, AckDeadline: long}, nil
}

func (p *pointing) Pull(_ context.Context, r *tapedeckv1.PullRequest) (*tapedeckv1.PullResponse, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pulls = append(p.pulls, r.GetPullSequence())
	at := r.GetPullSequence() - 1
	b := batch.Encode([]batch.Message{{Payload: []byte("m")}}, batch.Options{})
	b.Stamp(model.Offset(at), 1)
	return &tapedeckv1.PullResponse{Member: r.GetMember(), Generation: 1, NearerAddress: &p.nearer,
		Continuations: []*tapedeckv1.Continuation{{Fence: 1}},
		Ranges:        []*tapedeckv1.BatchRange{{From: at, To: at + 1, Attempt: 1, Run: b}}}, nil
}

func (p *pointing) Ack(_ context.Context, r *tapedeckv1.AckRequest) (*tapedeckv1.AckResponse, error) {
	return &tapedeckv1.AckResponse{}, nil
}

func (p *pointing) ExtendLease(context.Context, *tapedeckv1.ExtendLeaseRequest,
) (*tapedeckv1.ExtendLeaseResponse, error) {
	return &tapedeckv1.ExtendLeaseResponse{}, nil
}

func (p *pointing) LeaveSubscription(context.Context, *tapedeckv1.LeaveSubscriptionRequest,
) (*tapedeckv1.LeaveSubscriptionResponse, error) {
	return &tapedeckv1.LeaveSubscriptionResponse{}, nil
}

// A subscriber pulls where an answer says that its messages are, as long as that node is there.
func TestPullsGoToTheLeader(t *testing.T) {
	leader, any := &pointing{}, &pointing{}
	any.nearer = serveFake(t, func(f *fakeNode) handlers { leader.fakeNode = f; return leader }).address
	address := serveFake(t, func(f *fakeNode) handlers { any.fakeNode = f; return any }).address
	for _, direct := range []bool{true, false} {
		any.pulls, leader.pulls = nil, nil
		c, err := New(Config{Addresses: []string{address}, NoDirect: !direct})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		s, err := c.Subscribe(t.Context(), "orders/mail", WithBuffer(1))
		if err != nil {
			t.Fatal(err)
		}
		got := 0
		for _, err := range s.Messages(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			if got++; got == 4 {
				r := session.Route{Subscription: "orders/mail", Member: model.MemberID(s.Member())}
				if near := c.nodes.order(r)[0]; near.address != "http://"+address {
					c.nodes.failed(near)
				}
				if near := c.nodes.order(r)[0]; near.address != "http://"+address {
					t.Errorf("%s is asked first although it did not answer", near.address)
				}
				break
			}
		}
		if direct != (len(any.pulls) == 1) || direct != slices.Contains(leader.pulls, 2) || len(c.nodes.nearest) != 0 {
			t.Errorf("direct %v: pulls %v at the node asked, %v at the leader; %d members known",
				direct, any.pulls, leader.pulls, len(c.nodes.nearest))
		}
	}
}

// What goes through a proxy, over TLS or a client of the caller's own goes by HTTP.
func TestWhoHasConnectionsOfTheirOwn(t *testing.T) {
	for name, c := range map[string]struct {
		cfg  Config
		want bool
	}{
		"by default":      {Config{Addresses: []string{"localhost:7070"}}, true},
		"without a port":  {Config{Addresses: []string{"http://localhost"}}, true},
		"over TLS":        {Config{Addresses: []string{"https://localhost:7070"}}, false},
		"below a path":    {Config{Addresses: []string{"http://localhost:7070/broker"}}, false},
		"behind a proxy":  {Config{Addresses: []string{"localhost:7070"}, NoDirect: true}, false},
		"own HTTP client": {Config{Addresses: []string{"localhost:7070"}, HTTP: http.DefaultClient}, false},
	} {
		cl, err := New(c.cfg)
		if err != nil {
			t.Fatal(err)
		}
		if got := cl.nodes.seeds[0].frames != nil; got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// Each idle connection to a node that does not answer would cost a call its time.
func TestAFailureDropsTheOtherConnections(t *testing.T) {
	var upgrades atomic.Int64
	server, f := connect.NewServer(), &fakeNode{}
	tapedeckv1connect.RegisterPubSubServiceHandler(server, f)
	h := &callnet.Handler{Server: server, Context: t.Context(), MaxBytes: 1 << 20, Idle: time.Minute,
		Patience: time.Minute, Enter: func() {}, Leave: func() {}, Take: func(int) error { return nil }}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == callnet.Path {
			upgrades.Add(1)
		}
		h.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	c, err := New(Config{Addresses: []string{s.URL}})
	if err != nil {
		t.Fatal(err)
	}
	x := c.nodes.seeds[0]
	for i, want := range []int64{1, 1, 2} {
		if i == 2 {
			c.nodes.failed(x)
		}
		if _, err := x.pubsub.OpenProducer(t.Context(), &tapedeckv1.OpenProducerRequest{Name: "p"}); err != nil {
			t.Fatal(err)
		}
		if got := upgrades.Load(); got != want {
			t.Errorf("after call %d there were %d connections, not %d", i+1, got, want)
		}
	}
	c.Close()
}

func TestACallWhoseTimeIsOverBlamesNobody(t *testing.T) {
	c, err := New(Config{Addresses: []string{startFake(t).address}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithDeadline(t.Context(), time.Unix(1, 0))
	defer cancel()
	_, err = c.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: "t"})
	if err == nil || !strings.Contains(err.Error(), "before the request was sent") {
		t.Errorf("%v", err)
	}
	if x := c.nodes.seeds[0]; !x.silentAt.IsZero() {
		t.Error("a node counts as silent that was not asked")
	}
}
