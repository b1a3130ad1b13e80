package pubsub

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
)

const (
	maxPullMessages = 1000
	// maxPullBytes keeps a response of several messages below gRPC's default limit of 4 MiB.
	maxPullBytes = 3 << 20
	pullWait     = 10 * time.Second
	// cleanupTimeout bounds calls whose outcome does not affect the response.
	cleanupTimeout = time.Second
)

func (s *server) deliveryHandlers() handlers {
	members := &memberPool{prefix: randomMember("pull"), busy: map[pooledMember]bool{}}
	return handlers{
		"Pull": func(ctx context.Context, _ connect.Spec, stream connect.ServerStream) error {
			return s.pull(ctx, stream, members)
		},
		"StreamingPull":     s.streamingPull,
		"Acknowledge":       unary(s.acknowledge),
		"ModifyAckDeadline": unary(s.modifyAckDeadline),
	}
}

func (s *server) pull(ctx context.Context, stream connect.ServerStream, members *memberPool) (failure error) {
	req := &pubsubpb.PullRequest{}
	defer func() { s.noteRefusal(ctx, req.GetSubscription(), failure) }()
	if err := stream.Receive(req); err != nil {
		return err
	}
	if err := onlyFields(req, "subscription", "return_immediately", "max_messages"); err != nil {
		return err
	}
	if req.GetMaxMessages() <= 0 {
		return model.Invalid("max_messages", "is %d; it must be positive", req.GetMaxMessages())
	}
	sub, err := s.resolveSubscription(ctx, req.GetSubscription())
	if err != nil {
		return err
	}
	member, release := members.acquire(sub.ID)
	defer release()
	pull := &call.Pull{Subscription: sub.Ref(), Member: member, Client: clientinfo.Of(ctx), Unpacked: true,
		MaxMessages: min(uint32(req.GetMaxMessages()), maxPullMessages),
		MaxBytes:    s.backend.ReadLimitFor(ctx, maxPullBytes),
		Consumer:    call.ConsumerPubSubPull,
		Buffered:    call.Buffered{On: true},
		Detached:    &call.Detached{Lease: cmp.Or(sub.Settings.AckDeadline, model.DefaultAckDeadline)}}
	if !req.GetReturnImmediately() { //nolint:staticcheck // Deprecated, but clients still send it.
		pull.Wait = s.backend.BoundWait(ctx, pullWait)
	}
	result, err := submit[*call.PullResult](ctx, s, pull)
	if err != nil {
		return err
	}
	messages, err := s.receivedMessages(ctx, req.GetSubscription(), sub, result)
	if err == nil {
		err = stream.Send(&pubsubpb.PullResponse{ReceivedMessages: messages})
	}
	if err != nil {
		s.nackUnsent(ctx, sub, result, err)
	}
	return err
}

// nackUnsent makes messages that did not reach the client available again, without using an attempt.
// Messages that cannot be decoded are left to expire, so that they become dead letters in the end.
func (s *server) nackUnsent(ctx context.Context, sub *subscription, result *call.PullResult, cause error) {
	if e, ok := errors.AsType[*model.Error](cause); ok && e.Code == model.DataLoss || len(result.Ranges) == 0 {
		return
	}
	leases := leasesOf(result, 0)
	s.cleanUp(ctx, &call.Nack{Subscription: sub.Ref(), Member: ackMember, Generation: result.Generation,
		Offsets: leases.offsets, Deliveries: leases.deliveries, Unsent: true})
}

// leasesOf returns the change that gives all messages of a pull a new deadline.
func leasesOf(result *call.PullResult, seconds int32) *leaseGroup {
	group := &leaseGroup{leaseChange: leaseChange{result.Generation, seconds}}
	for _, r := range result.Ranges {
		for offset := r.From; offset < r.To; offset++ {
			group.offsets = append(group.offsets, call.PartitionOffset{Partition: r.Partition, Offset: offset})
			group.deliveries = append(group.deliveries, result.Delivery)
		}
	}
	return group
}

func (s *server) cleanUp(ctx context.Context, c call.Client) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	_, _ = s.backend.Call(ctx, c, 0)
}

func randomMember(kind string) model.MemberID {
	return model.MemberID("pubsub-" + kind + "-" + strings.ToLower(rand.Text()[:12]))
}

// memberPool names the members of unary pulls. It reuses names, so a subscription has only as
// many members as concurrent pulls, and most pulls need not join.
type memberPool struct {
	prefix model.MemberID
	mu     sync.Mutex
	busy   map[pooledMember]bool
}

type pooledMember struct {
	subscription model.SubscriptionID
	number       int
}

func (p *memberPool) acquire(id model.SubscriptionID) (name model.MemberID, release func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	member := pooledMember{subscription: id}
	for p.busy[member] {
		member.number++
	}
	p.busy[member] = true
	return model.MemberID(fmt.Sprintf("%s-%d", p.prefix, member.number)), func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.busy, member)
	}
}
