package pubsub

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
)

const (
	// A stream retries through an election. Ending it instead would leave the messages of a lost
	// response leased until their deadline.
	streamRetryTime  = 10 * time.Second
	streamRetryPause = 50 * time.Millisecond
	// maxStreamBatch bounds a response's messages, whose IDs must fit beside maxPullBytes.
	maxStreamBatch = 2500
	// A stream repeats throttled acks of up to maxAckIDs messages at a time. Each call counts as at least
	// minRetryWeight messages, which bounds the goroutines too.
	minRetryWeight = 500
)

// pullStream is one StreamingPull call and one member of its subscription. The handler's
// goroutine delivers messages, and a second one serves the client's requests.
type pullStream struct {
	server *server
	stream connect.ServerStream
	first  *pubsubpb.StreamingPullRequest
	member streamMember
	client call.ClientInfo
	unsent *call.PullResult // leased, but not yet sent to the client

	unextended unextended

	subscription atomic.Pointer[subscription]
	leaseSeconds atomic.Int32

	ackRetries  sync.WaitGroup
	retryWeight atomic.Int64 // of the acks that are being repeated

	sendMu sync.Mutex
	closed bool // the handler has returned
}

func (s *server) streamingPull(ctx context.Context, _ connect.Spec, stream connect.ServerStream) (failure error) {
	p := &pullStream{server: s, stream: stream, first: &pubsubpb.StreamingPullRequest{}, client: clientinfo.Of(ctx)}
	defer func() { s.noteRefusal(ctx, p.first.GetSubscription(), failure) }()
	if err := p.open(ctx); err != nil {
		return err
	}
	defer p.close(ctx)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		err := p.serveRequests(ctx)
		if errors.Is(err, io.EOF) {
			p.ackRetries.Wait() // a client may close its side right after its last acks
		}
		cancel(err)
	}()
	go p.keepRenewing(ctx)
	for ; ctx.Err() == nil; p.member.sequence++ {
		err := retryTransient(ctx, func() error { return p.deliver(ctx) })
		if p.member.isDisplaced(err) {
			p.member.next()
		} else if err != nil {
			cancel(err)
		}
		if p.unsent != nil {
			s.nackUnsent(ctx, p.subscription.Load(), p.unsent, err)
			p.unsent = nil
		}
	}
	if err := context.Cause(ctx); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

func (p *pullStream) open(ctx context.Context) error {
	if err := p.stream.Receive(p.first); errors.Is(err, io.EOF) {
		return model.Invalid("subscription", "is missing: the stream ended without a request")
	} else if err != nil {
		return err
	}
	sub, err := p.server.resolveSubscription(ctx, p.first.GetSubscription())
	if err != nil {
		return err
	}
	p.subscription.Store(sub)
	p.member = newStreamMember(p.first.GetClientId())
	if err := checkLeaseSeconds("stream_ack_deadline_seconds", 1, p.first.GetStreamAckDeadlineSeconds()); err != nil {
		return err
	}
	if err := p.apply(ctx, p.first); err != nil {
		return err
	}
	return p.stream.SendHeaders()
}

// close frees the stream's place among the members, unless the client may reconnect to it. Its leases remain.
func (p *pullStream) close(ctx context.Context) {
	p.sendMu.Lock()
	p.closed = true
	p.sendMu.Unlock()
	if p.member.client == "" {
		p.server.cleanUp(ctx, &call.LeaveSubscription{Subscription: p.subscription.Load().Ref(), Member: p.member.name})
	}
}

// deliver pulls once and sends the messages. Repeating a sequence number repeats its messages,
// so a failed pull leaves no gap in a key's order.
func (p *pullStream) deliver(ctx context.Context) error {
	s, name := p.server, p.first.GetSubscription()
	sub, err := s.resolveSubscription(ctx, name)
	if err != nil {
		return err
	}
	p.subscription.Store(sub)
	onePerKey := sub.exactlyOnce() && library(p.client.Version).reordersWithExactlyOnce()
	pull := &call.Pull{Subscription: sub.Ref(), Member: p.member.name, PullSequence: p.member.sequence, Unpacked: true,
		Consumer: call.ConsumerPubSubStream,
		Client:   p.client, Buffered: call.Buffered{On: true, Stream: p.member.stream, OnePerKey: onePerKey},
		MaxMessages: maxStreamBatch, MaxBytes: s.backend.ReadLimitFor(ctx, maxPullBytes),
		Wait:        s.backend.BoundWait(ctx, pullWait),
		MaxInFlight: uint32(min(max(p.first.GetMaxOutstandingMessages(), 0), math.MaxUint32)),
		Detached:    &call.Detached{Lease: p.lease(), MaxInFlightBytes: uint64(max(p.first.GetMaxOutstandingBytes(), 0))}}
	if pull.Wait == 0 { // the stream's deadline is too close for another pull
		<-ctx.Done()
		return ctx.Err()
	}
	result, err := submit[*call.PullResult](ctx, s, pull)
	if err != nil || len(result.Ranges) == 0 {
		return err
	}
	p.unsent = result
	messages, err := s.receivedMessages(ctx, name, sub, result)
	if err != nil {
		return err
	}
	if p.lease() != pull.Detached.Lease { // the client changed it while the pull waited
		leases := leasesOf(result, p.leaseSeconds.Load())
		leases.member = p.member.name
		if err := s.changeGroup(ctx, sub, leases); err != nil {
			return err
		}
	}
	// The pull may have waited while exactly-once delivery was switched on, and the client must know before it acks.
	if current, err := s.resolveSubscription(ctx, name); err == nil && current.ID == sub.ID {
		p.subscription.Store(current)
	}
	p.unextended.add(p.member.name, result.Delivery)
	if err = p.send(&pubsubpb.StreamingPullResponse{ReceivedMessages: messages}); err == nil {
		p.unsent = nil
	}
	return err
}

func (p *pullStream) lease() time.Duration { return time.Duration(p.leaseSeconds.Load()) * time.Second }

// send includes the properties in every response, because clients stop ordering without them.
func (p *pullStream) send(res *pubsubpb.StreamingPullResponse) error {
	p.sendMu.Lock()
	defer p.sendMu.Unlock()
	if p.closed {
		return io.EOF
	}
	sub := p.subscription.Load()
	res.SubscriptionProperties = &pubsubpb.StreamingPullResponse_SubscriptionProperties{
		MessageOrderingEnabled: sub.Settings.KeyOrdered, ExactlyOnceDeliveryEnabled: sub.exactlyOnce()}
	return p.stream.Send(res)
}

// serveRequests handles the requests after the first. It returns io.EOF if the client closes its side.
func (p *pullStream) serveRequests(ctx context.Context) error {
	for ctx.Err() == nil {
		req := &pubsubpb.StreamingPullRequest{}
		if err := p.stream.Receive(req); err != nil {
			return err
		}
		if field := changedSetting(p.first, req); field != "" {
			return model.Invalid(field, "can be set only in the first request of a stream")
		}
		if err := p.apply(ctx, req); err != nil {
			return err
		}
		if p.first.GetProtocolVersion() >= 1 && len(req.GetAckIds())+len(req.GetModifyDeadlineAckIds()) == 0 {
			if err := p.send(&pubsubpb.StreamingPullResponse{}); err != nil { // the response to a keepalive
				return err
			}
		}
	}
	return ctx.Err()
}

// changedSetting names a field that a later request may not change, or returns "".
func changedSetting(first, later *pubsubpb.StreamingPullRequest) string {
	changed := func(from, to int64) bool { return to != 0 && to != from }
	switch {
	case later.GetSubscription() != "" && later.GetSubscription() != first.GetSubscription():
		return "subscription"
	case changed(first.GetMaxOutstandingMessages(), later.GetMaxOutstandingMessages()):
		return "max_outstanding_messages"
	case changed(first.GetMaxOutstandingBytes(), later.GetMaxOutstandingBytes()):
		return "max_outstanding_bytes"
	case changed(first.GetProtocolVersion(), later.GetProtocolVersion()):
		return "protocol_version"
	}
	return ""
}

// apply carries out the acks and deadline changes of a request.
func (p *pullStream) apply(ctx context.Context, req *pubsubpb.StreamingPullRequest) error {
	ids, seconds := req.GetModifyDeadlineAckIds(), req.GetModifyDeadlineSeconds()
	if len(ids) != len(seconds) {
		return model.Invalid("modify_deadline_seconds", "has %d entries for %d ack IDs", len(seconds), len(ids))
	}
	sub := p.subscription.Load()
	acks := leaseChanges{subscription: p.first.GetSubscription(), exactlyOnce: sub.exactlyOnce()}
	deadlines := acks
	if err := cmp.Or(
		onlyFields(req, "subscription", "ack_ids", "modify_deadline_seconds", "modify_deadline_ack_ids", "client_id",
			"stream_ack_deadline_seconds", "max_outstanding_messages", "max_outstanding_bytes", "protocol_version"),
		checkLeaseSeconds("stream_ack_deadline_seconds", 0, req.GetStreamAckDeadlineSeconds()),
		checkLeaseSeconds("modify_deadline_seconds", 0, seconds...),
		acks.add("ack_ids", req.GetAckIds(), func(int) int32 { return acknowledged }),
		deadlines.add("modify_deadline_ack_ids", ids, func(i int) int32 { return seconds[i] }),
	); err != nil {
		return err
	}
	if lease := req.GetStreamAckDeadlineSeconds(); lease != 0 {
		p.leaseSeconds.Store(lease)
	}
	for _, group := range slices.Concat(acks.groups, deadlines.groups) {
		err := retryTransient(ctx, func() error {
			err := p.server.changeGroup(ctx, sub, group)
			if group.isThrottledAck(err) && !sub.exactlyOnce() {
				p.retryInBackground(ctx, group)
				return nil
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	if !sub.exactlyOnce() || len(req.GetAckIds())+len(ids) == 0 {
		return nil
	}
	return p.send(&pubsubpb.StreamingPullResponse{AcknowledgeConfirmation: acks.refusals().confirmAcks(req.GetAckIds()),
		ModifyAckDeadlineConfirmation: deadlines.refusals().confirmDeadlines(ids)})
}

// retryInBackground repeats a throttled ack while the stream reads on, because the ack that makes room may be
// in a later request. The ack is not confirmed, so giving it up only causes a redelivery.
func (p *pullStream) retryInBackground(ctx context.Context, group *leaseGroup) {
	weight := int64(max(len(group.offsets), minRetryWeight))
	if p.retryWeight.Load()+weight > maxAckIDs {
		return
	}
	p.retryWeight.Add(weight)
	p.ackRetries.Go(func() {
		defer p.retryWeight.Add(-weight)
		_ = retryTransient(ctx, func() error { return p.server.changeGroup(ctx, p.subscription.Load(), group) })
	})
}

// retryTransient repeats try for streamRetryTime after its first transient error.
func retryTransient(ctx context.Context, try func() error) error {
	err := try()
	for start := time.Now(); transient(err) != nil && time.Since(start) < streamRetryTime; err = try() {
		if !sleep(ctx, max(transient(err).RetryAfter, streamRetryPause)) {
			return err
		}
	}
	return err
}
