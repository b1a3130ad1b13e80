package client

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// Calls that begin together ask a node that hangs for a sign of life once, not each after
// the other.
func TestManyCallsPassOverANodeThatHangs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, network *virtualNetwork) {
		good := network.startFake()
		c := network.newClient(network.hungNode(), good.address)
		ctx, cancel := context.WithTimeout(t.Context(), 5*askedFor)
		defer cancel()
		var calls sync.WaitGroup
		for range 20 {
			calls.Go(func() {
				if _, err := c.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: "orders"}); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
	})
}

// streaming is a fake node that sends one answer and then nothing.
type streaming struct {
	*fakeNode
	opened chan uint64 // pull sequences
}

func (s streaming) StreamPull(ctx context.Context, r *tapedeckv1.StreamPullRequest,
	out tapedeckv1connect.PubSubServiceStreamPullServerStream) error {
	s.opened <- r.GetPullSequence()
	if err := out.Send(&tapedeckv1.PullResponse{PullSequence: max(r.GetPullSequence(), 1)}); err != nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}

// A node that hangs keeps its connections: a stream to it would stand still for good.
func TestAStreamLeavesANodeThatHangs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, network *virtualNetwork) {
		opened := make(chan uint64, 10)
		with := func(f *fakeNode) handlers { return streaming{f, opened} }
		c := network.newClient(network.serveFake(with).address, network.serveFake(with).address)
		c.silence = 100 * time.Millisecond
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		answers := 0
		for _, err := range c.StreamPull(ctx, &tapedeckv1.StreamPullRequest{Subscription: "orders/mail"}) {
			if err != nil {
				t.Fatal(err)
			}
			if answers++; answers == 3 {
				break
			}
		}
		if answers != 3 {
			t.Fatalf("%d answers came", answers)
		}
		for _, want := range []uint64{0, 2, 3} {
			if got := <-opened; got != want {
				t.Errorf("a stream was opened at %d, not %d", got, want)
			}
		}
	})
}

// skipping is a fake node that has lost messages to retention, and then has nothing.
type skipping struct {
	*fakeNode
	beats chan struct{}
}

func (s skipping) GetSubscription(context.Context, *tapedeckv1.GetSubscriptionRequest,
) (*tapedeckv1.GetSubscriptionResponse, error) {
	return &tapedeckv1.GetSubscriptionResponse{SessionTimeout: durationpb.New(300 * time.Millisecond),
		AckDeadline: durationpb.New(time.Minute)}, nil
}

func (s skipping) Pull(ctx context.Context, r *tapedeckv1.PullRequest) (*tapedeckv1.PullResponse, error) {
	if r.GetPullSequence() > 1 {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return &tapedeckv1.PullResponse{Member: r.GetMember(), Generation: 1,
		Skipped: []*tapedeckv1.SkippedRange{{Partition: 0, From: 0, To: 5}}}, nil
}

func (s skipping) ExtendLease(context.Context, *tapedeckv1.ExtendLeaseRequest,
) (*tapedeckv1.ExtendLeaseResponse, error) {
	select {
	case s.beats <- struct{}{}:
	default:
	}
	return &tapedeckv1.ExtendLeaseResponse{}, nil
}

func (s skipping) LeaveSubscription(context.Context, *tapedeckv1.LeaveSubscriptionRequest,
) (*tapedeckv1.LeaveSubscriptionResponse, error) {
	return &tapedeckv1.LeaveSubscriptionResponse{}, nil
}

// While a program works on the news that messages were lost its session goes on.
func TestHeartbeatsGoOnWhileSomethingIsTold(t *testing.T) {
	beats := make(chan struct{}, 1)
	f := serveFake(t, func(f *fakeNode) handlers { return skipping{f, beats} })
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	s, err := newClient(t, f.address).Subscribe(ctx, "orders/mail", WithSkipped(func(_ uint32, from, to uint64) {
		defer stop()
		if from != 0 || to != 5 || !came(beats) {
			t.Errorf("skipped %d to %d, and perhaps no heartbeat since", from, to)
		}
	}))
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Run(ctx, func(context.Context, *Message) error { return nil }); err != nil {
		t.Error(err)
	}
}

// impatient is a fake node whose subscription has changed since its members began.
type impatient struct {
	*fakeNode
	asked, beats atomic.Int32
}

func (s *impatient) GetSubscription(context.Context, *tapedeckv1.GetSubscriptionRequest,
) (*tapedeckv1.GetSubscriptionResponse, error) {
	patience := durationpb.New(time.Hour)
	if s.asked.Add(1) > 1 {
		patience = durationpb.New(30 * time.Millisecond)
	}
	return &tapedeckv1.GetSubscriptionResponse{SessionTimeout: patience, AckDeadline: patience}, nil
}

func (s *impatient) Pull(ctx context.Context, r *tapedeckv1.PullRequest) (*tapedeckv1.PullResponse, error) {
	if r.GetPullSequence() > 1 {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	b := batch.Encode([]batch.Message{{Payload: []byte("again")}}, batch.Options{})
	b.Stamp(0, 1)
	return &tapedeckv1.PullResponse{Member: r.GetMember(), Generation: 1,
		Continuations: []*tapedeckv1.Continuation{{Fence: 1}},
		Ranges:        []*tapedeckv1.BatchRange{{To: 1, Attempt: 2, Run: b}}}, nil
}

func (s *impatient) ExtendLease(context.Context, *tapedeckv1.ExtendLeaseRequest,
) (*tapedeckv1.ExtendLeaseResponse, error) {
	s.beats.Add(1)
	return &tapedeckv1.ExtendLeaseResponse{}, nil
}

func (s *impatient) LeaveSubscription(context.Context, *tapedeckv1.LeaveSubscriptionRequest,
) (*tapedeckv1.LeaveSubscriptionResponse, error) {
	return &tapedeckv1.LeaveSubscriptionResponse{}, nil
}

// Who learns that a lease has ended sees whether leases last less long than they did, and
// extends them in time from then on.
func TestHeartbeatsFollowTheSettings(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, network *virtualNetwork) {
		f := &impatient{}
		address := network.serveFake(func(n *fakeNode) handlers { f.fakeNode = n; return f }).address
		ctx, stop := context.WithTimeout(t.Context(), patience)
		defer stop()
		s, err := network.newClient(address).Subscribe(ctx, "orders/mail")
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Run(ctx, func(ctx context.Context, _ *Message) error {
			for f.beats.Load() < 3 && ctx.Err() == nil {
				time.Sleep(time.Millisecond)
			}
			stop()
			return nil
		}); err != nil || f.beats.Load() < 3 {
			t.Errorf("%v, %d heartbeats", err, f.beats.Load())
		}
	})
}

// cutOff is a fake node that reaches none of the others.
type cutOff struct{ *fakeNode }

func (c cutOff) GetTopic(context.Context, *tapedeckv1.GetTopicRequest) (*tapedeckv1.GetTopicResponse, error) {
	return nil, c.alone()
}

func (c cutOff) PublishBatch(context.Context, *tapedeckv1.PublishBatchRequest,
) (*tapedeckv1.PublishBatchResponse, error) {
	return nil, c.alone()
}

func (cutOff) alone() error {
	return brokerError(connect.CodeUnavailable, "nobody answers", &errdetails.ErrorInfo{Reason: ReasonNoLeader})
}

// A node that answers, and is cut off from the others, must not hold its clients.
func TestANodeThatIsCutOffIsLeft(t *testing.T) {
	first := serveFake(t, func(f *fakeNode) handlers { return cutOff{f} })
	c := newClient(t, first.address, startFake(t).address)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if _, err := c.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: "orders"}); err != nil {
		t.Fatal(err)
	}
	p, err := c.NewProducer(ctx, "orders")
	if err != nil {
		t.Fatal(err)
	}
	c.nodes.learn("orders", 0, first.address) // it led until just now
	if _, err := p.Publish(ctx, &Message{Payload: []byte("x")}); err != nil {
		t.Fatal(err)
	}
	if err := p.Close(ctx); err != nil {
		t.Fatal(err)
	}
}

// empty is a fake node that has no message yet.
type empty struct {
	*fakeNode
	asked chan struct{}
}

func (w empty) Pull(ctx context.Context, _ *tapedeckv1.PullRequest) (*tapedeckv1.PullResponse, error) {
	w.asked <- struct{}{}
	<-ctx.Done()
	return nil, ctx.Err()
}

// A consumer that waits for messages at a node waits as long as that node is there, and leaves
// it when it hangs, long before the pull's time is over.
func TestAPullLeavesANodeThatHangs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, network *virtualNetwork) {
		asked := make(chan struct{}, 10)
		node := network.serveFake(func(f *fakeNode) handlers { return empty{f, asked} })
		front, freeze := network.freezable(node.address)
		c := network.newClient(front)
		ended := make(chan *model.Error, 1)
		go func() {
			_, err := c.carry(t.Context(), session.Send{Deadline: patience, Call: &call.Pull{Subscription: "orders/mail"}})
			ended <- err
		}()
		<-asked
		select {
		case err := <-ended:
			t.Fatal("a pull left a node that was there: ", err)
		case <-time.After(4 * quietFor): // it is asked whether it is there, and says so
		}
		freeze()
		if err := <-ended; err == nil || err.Code != model.Unavailable || !strings.Contains(err.Message, front) {
			t.Fatal(err)
		}
	})
}

// A stream need not wait for its silence to grow long: the node says nothing to anybody.
func TestAStreamLeavesANodeThatIsStopped(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, network *virtualNetwork) {
		opened := make(chan uint64, 10)
		with := func(f *fakeNode) handlers { return streaming{f, opened} }
		front, freeze := network.freezable(network.serveFake(with).address)
		c := network.newClient(front, network.serveFake(with).address)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		answers := 0
		for _, err := range c.StreamPull(ctx, &tapedeckv1.StreamPullRequest{Subscription: "orders/mail"}) {
			if err != nil {
				t.Fatal(err)
			}
			if answers++; answers == 2 {
				break
			}
			freeze()
		}
		if answers != 2 {
			t.Fatalf("%d answers came", answers)
		}
	})
}

// acking is a fake node that takes acks.
type acking struct{ *fakeNode }

func (acking) Ack(context.Context, *tapedeckv1.AckRequest) (*tapedeckv1.AckResponse, error) {
	return &tapedeckv1.AckResponse{}, nil
}

// Acks can be made again: one at a node that hangs goes elsewhere. Of the nodes that were not
// configured those count that answers told of.
func TestAnAckLeavesANodeThatHangs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, network *virtualNetwork) {
		good := network.serveFake(func(f *fakeNode) handlers { return acking{f} })
		first := network.startFake()
		first.topic = func() (*tapedeckv1.GetTopicResponse, error) { return topicOf(good.address), nil }
		front, freeze := network.freezable(first.address)
		c := network.newClient(front)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		if _, err := c.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: "orders"}); err != nil {
			t.Fatal(err)
		}
		freeze()
		if _, err := c.Ack(ctx, &tapedeckv1.AckRequest{Subscription: "orders/mail"}); err != nil {
			t.Fatal(err)
		}
	})
}

// Behind a balancer, the connections to a silent node stay open while new ones reach another node.
func TestOneTimeoutEndsAllIdleConnections(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, network *virtualNetwork) {
		good := network.startFake()
		first, freeze := network.freezable(good.address)
		var target atomic.Pointer[string]
		target.Store(&first)
		dial := func(ctx context.Context, kind, _ string) (net.Conn, error) {
			time.Sleep(time.Millisecond) // concurrent calls then open a connection each
			return network.process.Dial(ctx, kind, *target.Load())
		}
		c, err := New(Config{Addresses: []string{first}, NoDirect: true, Dial: dial, CallTimeout: time.Second})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		getTopic := func() error {
			_, err := c.GetTopic(t.Context(), &tapedeckv1.GetTopicRequest{Topic: "orders"})
			return err
		}
		var calls sync.WaitGroup
		for range 5 {
			calls.Go(func() { _ = getTopic() })
		}
		calls.Wait()
		time.Sleep(time.Second) // the last dials end
		freeze()
		target.Store(&good.address)
		if getTopic() == nil {
			t.Fatal("the first call has not used an old connection")
		}
		if err := getTopic(); err != nil {
			t.Error(err)
		}
	})
}
