package services

import (
	"context"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// streamWait is how long one pull of a stream waits, at the partitions' leaders
// for messages or at the coordinator for acks that make room.
const streamWait = 30 * time.Second

// StreamPull implements PubSubService: pulls, one after the other, until the
// caller leaves or this node stops. It sends no more than may be out with the
// member; acks let it go on. Answers without messages go out, too: by them a caller
// knows that the stream lives, and where to go on. Errors end the stream and say
// when to open another.
func (n pubsub) StreamPull(
	ctx context.Context, req *tapedeckv1.StreamPullRequest, out tapedeckv1connect.PubSubServiceStreamPullServerStream,
) error {
	started, failure := moment("started", req.GetStarted())
	if failure != nil {
		return n.WireError(failure)
	}
	pull := call.Pull{
		Subscription: req.GetSubscription(), Member: model.MemberID(req.GetMember()), Static: req.GetStatic(),
		MaxMessages: n.Control.MessageLimit(formOf(req), req.GetMaxMessages()),
		MaxBytes:    req.GetMaxBytes(), MaxInFlight: req.GetMaxInFlight(),
		PullSequence: max(req.GetPullSequence(), 1), Started: started,
		Unpacked: !req.GetRawBatches(), KafkaBatches: formOf(req) == admission.RawOrKafka, Rack: req.GetRack(),
		Client: clientinfo.Of(ctx),
	}
	// Clients and proxies wait for the headers, and the first response may take streamWait.
	if err := out.SendHeaders(); err != nil {
		return err
	}
	for ; ; pull.PullSequence++ {
		next := pull
		next.MaxBytes = n.Control.ReadLimit(ctx, pull.MaxBytes)
		if next.Wait = engine.BoundWait(ctx, streamWait); next.Wait == 0 {
			return n.WireError(n.spent(ctx))
		}
		r, err := askFor[*call.PullResult](ctx, n.Dispatcher, &next)
		if err != nil {
			return err
		}
		pull.Member, pull.Follows = r.Member, true
		res, err := n.pullResponse(ctx, formOf(req), r)
		if err != nil {
			return err
		}
		res.PullSequence = pull.PullSequence
		if err := out.Send(res); err != nil {
			return err
		}
	}
}

// spent waits for the end of a stream whose time is nearly up: pulls that cannot wait any
// more would follow each other as fast as they go, each with an entry at the coordinator.
func (n pubsub) spent(ctx context.Context) *model.Error {
	select {
	case <-ctx.Done():
		return model.Errorf(model.DeadlineExceeded, "the stream's deadline has passed")
	case <-n.Engine.Draining():
		return engine.StoppingError()
	}
}
