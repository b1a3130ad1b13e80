package pubsub

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A stream renews the leases of its messages until the client extends them. The client's requests may arrive at any
// node, so the coordinator decides how long that lasts: see call.ExtendUnread.

const (
	renewalInterval = 2 * time.Second
	// renewal is short, so that the messages of a stream that has ended come back soon.
	renewal = 10 * time.Second
)

// unextended lists a stream's deliveries that may have a lease which the client has not extended.
type unextended struct {
	mu         sync.Mutex
	member     model.MemberID // of the latest delivery
	deliveries []uint64       // in ascending order
}

func (u *unextended) add(member model.MemberID, delivery uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	// The numbers start over if the subscription is created again.
	end, _ := slices.BinarySearch(u.deliveries, delivery)
	start := max(0, end+1-call.MaxUnreadDeliveries)
	u.member = member
	u.deliveries = append(u.deliveries[start:end], delivery)
}

func (u *unextended) list() (model.MemberID, []uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.member, slices.Clone(u.deliveries)
}

// update takes the coordinator's answer: which of the deliveries that it was asked about remain.
func (u *unextended) update(asked, remaining []uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.deliveries = slices.DeleteFunc(u.deliveries, func(delivery uint64) bool {
		_, wasAsked := slices.BinarySearch(asked, delivery)
		_, remains := slices.BinarySearch(remaining, delivery)
		return wasAsked && !remains
	})
}

// keepRenewing runs until the stream ends. It has its own goroutine, because pulls and sends can block.
func (p *pullStream) keepRenewing(ctx context.Context) {
	for sleep(ctx, renewalInterval) {
		try, cancel := context.WithTimeout(ctx, renewalInterval)
		_ = p.renew(try) // the next call makes up for a failed one
		cancel()
	}
}

func (p *pullStream) renew(ctx context.Context) error {
	member, deliveries := p.unextended.list()
	if len(deliveries) == 0 {
		return nil
	}
	// The native name changes when the topic is deleted.
	sub, err := p.server.resolveSubscription(ctx, p.first.GetSubscription())
	if err != nil {
		return err
	}
	result, err := submit[*call.UnreadExtended](ctx, p.server, &call.ExtendUnread{Subscription: sub.Ref(),
		Member: member, Deliveries: deliveries, Extension: min(p.lease(), renewal)})
	if err == nil {
		p.unextended.update(deliveries, result.Deliveries)
	}
	return err
}

// sleep reports whether the whole time has passed.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
