package pubsub

import (
	"context"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

// A stream's messages can wait for longer than a lease before the client reads them: on a slow link, and while a
// library that is full has stopped reading. They would expire, and use up their attempts, without reaching a handler.
// So the stream extends their leases until the library does. The library's extensions may arrive at any node, so only
// the coordinator can tell what has been read.

const (
	// unreadInterval is well below 10 s, the shortest lease that Google's libraries ask for.
	unreadInterval = 2 * time.Second
	// unreadExtension is short, so that the messages of a stream that has ended come back soon.
	unreadExtension = 10 * time.Second
	minWindowPoll   = 10 * time.Millisecond
	// maxClientSilence ends the extensions for a client that is frozen or cut off behind a proxy. Google's libraries
	// send a keepalive every 30 s.
	maxClientSilence = 75 * time.Second
)

func (p *pullStream) tracksUnread(sub *subscription) bool {
	return sub.buffered && library(p.client.Version).extendsOnReceipt(p.first.GetClientId())
}

// keepExtendingUnread runs until the stream ends. It has its own goroutine, because pulls and sends can block.
func (p *pullStream) keepExtendingUnread(ctx context.Context) {
	for sleep(ctx, unreadInterval) {
		try, cancel := context.WithTimeout(ctx, unreadInterval)
		_ = p.extendUnread(try) // the next call makes up for a failed one
		cancel()
	}
}

// extendUnread also removes from the window what has been read.
func (p *pullStream) extendUnread(ctx context.Context) error {
	member, deliveries := p.window.unread()
	if len(deliveries) == 0 {
		return nil
	}
	// The native name changes when the topic is deleted.
	sub, err := p.server.resolveSubscription(ctx, p.first.GetSubscription())
	if err != nil {
		return err
	}
	extend := &call.ExtendUnread{Subscription: sub.Ref(), Member: member, Deliveries: deliveries}
	if time.Since(*p.lastRequest.Load()) < maxClientSilence {
		extend.Extension = min(p.lease(), unreadExtension)
	}
	result, err := submit[*call.UnreadExtended](ctx, p.server, extend)
	if err == nil {
		p.window.noteRead(deliveries, result.Deliveries, time.Now())
	}
	return err
}

// awaitWindow waits until the window has room, and returns the size of the next response.
func (p *pullStream) awaitWindow(ctx context.Context) (uint32, error) {
	if !p.tracksUnread(p.subscription.Load()) {
		return maxPullBytes, nil
	}
	for {
		if room := p.window.room(time.Now()); room > 0 {
			return uint32(min(room, maxPullBytes)), nil
		}
		// The longer the window is closed, the less often it is checked.
		pause := min(max(time.Since(p.lastSend)/4, minWindowPoll), unreadInterval)
		if !sleep(ctx, pause) {
			return 0, ctx.Err()
		}
		if err := retryTransient(ctx, func() error { return p.extendUnread(ctx) }); err != nil {
			return 0, err
		}
	}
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
