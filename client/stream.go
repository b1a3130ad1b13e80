package client

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// StreamPull receives what the broker sends a member, answer by answer. Acks are
// the caller's business, by Ack; a Subscriber does all of it. A stream
// that ends because its node stops or dies, or because the subscription's coordinator
// moved, is opened again by itself and goes on after the last answer. Where the
// coordinator does not know that place any more it goes on at the cursors: what was
// not acked comes again. An error is the last thing yielded; when ctx ends, the loop
// just ends.
func (c *Client) StreamPull(ctx context.Context, r *tapedeckv1.StreamPullRequest,
) iter.Seq2[*tapedeckv1.PullResponse, error] {
	return func(yield func(*tapedeckv1.PullResponse, error) bool) {
		ctx, stop := context.WithCancel(ctx)
		defer stop() // of a stream that the caller left
		if r == nil {
			yield(nil, missing("request", "a request that names the subscription"))
			return
		}
		req := proto.CloneOf(r)
		if req.GetMember() == "" {
			req.Member = randomName("go") // or each stream would be a member of its own
		}
		if req.Started == nil {
			req.Started = timestamppb.Now()
		}
		req.Rack = cmp.Or(req.GetRack(), c.cfg.Rack)
		route := session.Route{Subscription: req.GetSubscription(), Member: model.MemberID(req.GetMember())}
		defer c.nodes.leave(req.GetSubscription(), req.GetMember())
		for failed := 0; ; failed++ {
			more := true
			got := func(res *tapedeckv1.PullResponse) bool {
				failed, req.PullSequence = 0, res.GetPullSequence()+1
				more = yield(res, nil)
				return more
			}
			_, err := ask(ctx, c, route, func(ctx context.Context, n *node) (struct{}, error) {
				return watched(ctx, c.nodes, n, func(ctx context.Context) (struct{}, error) {
					return struct{}{}, c.receive(ctx, n, req, got)
				})
			})
			switch {
			case !more || ctx.Err() != nil:
				return
			case err == nil: // moved into the consumer's rack
				continue
			case err.Field == "pull_sequence" && req.GetPullSequence() > 1:
				req.PullSequence = 1
				continue
			case !err.isTransient():
				yield(nil, err)
				return
			}
			if !sleep(ctx, err.backoff(failed)) {
				return
			}
		}
	}
}

// Ack acknowledges messages; each partition's result has an error of its own.
func (c *Client) Ack(ctx context.Context, r *tapedeckv1.AckRequest) (*tapedeckv1.AckResponse, error) {
	return repeat(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.AckResponse, error) {
		return n.pubsub.Ack(ctx, r)
	})
}

// streamSilence is longer than a node takes for an answer, be it an empty one. What stands between may
// forget a stream and still say that the node is there.
const streamSilence = 90 * time.Second

// receive opens a stream at a node and hands its answers on, until it ends or the
// caller has enough. It returns nil only if the stream should move to a node in its rack.
func (c *Client) receive(ctx context.Context, n *node, req *tapedeckv1.StreamPullRequest,
	got func(*tapedeckv1.PullResponse) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var silent atomic.Bool
	watch := time.AfterFunc(c.silence, func() {
		silent.Store(true)
		cancel()
	})
	defer watch.Stop()
	stream, err := n.pubsub.StreamPull(ctx, req)
	for err == nil {
		var res *tapedeckv1.PullResponse
		if res, err = stream.Receive(); err != nil {
			break
		}
		watch.Stop() // the caller takes as long as it likes
		if !got(res) {
			return context.Canceled
		}
		if at := res.GetNearerAddress(); at != "" && req.GetRack() != "" {
			c.nodes.approach(req.GetSubscription(), req.GetMember(), at)
			route := session.Route{Subscription: req.GetSubscription(), Member: model.MemberID(req.GetMember())}
			if c.nodes.order(route)[0] != n {
				return nil
			}
		}
		watch.Reset(c.silence)
	}
	if silent.Load() {
		return &Error{Code: connect.CodeUnavailable, Message: fmt.Sprintf("%s has sent nothing for %v", n.address, c.silence)}
	}
	return err
}
