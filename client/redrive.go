package client

import (
	"context"

	"google.golang.org/protobuf/proto"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// RedriveRequest selects the dead letters to republish, and their receivers.
type RedriveRequest struct {
	Topic string // the dead-letter topic
	// To is a topic whose subscriptions and readers all get the messages. If it is empty, each message returns to its
	// origin, where only the subscription in which it failed gets it.
	To string
	// OnlyFailed states the default, and so cannot be combined with To.
	//
	// Deprecated: Leave To empty.
	OnlyFailed bool
	// Positions names messages to republish even if they do not wait. Nil: all that wait now.
	Positions []*tapedeckv1.LetterPosition
	// Max stops the redrive after it has republished so many messages. 0: no limit.
	Max int
	// KeepSkipped states the default.
	//
	// Deprecated: Messages that cannot be republished always keep waiting.
	KeepSkipped bool
	// DryRun reports what the redrive would do now, and changes nothing.
	DryRun bool
	// OnProgress, if set, gets the outcome of each request, with its warnings and the reasons for skipped messages.
	OnProgress func(*tapedeckv1.RedriveResponse)
}

// RedriveResult counts the messages whose outcome the broker reported. It misses those of a request
// whose response was lost.
type RedriveResult struct{ Redriven, Skipped int }

// Redrive has the broker republish dead letters, each exactly once. After an interruption, a new
// call without Positions continues with those that still wait. A letter waits until its copy is stored, so a
// skipped one keeps waiting.
func (c *Client) Redrive(ctx context.Context, r RedriveRequest) (result RedriveResult, err error) {
	left := func() int { return r.Max - result.Redriven } // skipped messages would use up every later redrive's limit
	run := func(req *tapedeckv1.RedriveRequest) error {
		req.Topic, req.ToTopic = r.Topic, r.To
		// Nodes of release 0.7.0 have other defaults.
		req.OnlyFailedSubscription = r.To == "" || r.OnlyFailed
		req.KeepSkipped = true
		for r.Max <= 0 || left() > 0 {
			req.MaxMessages = uint32(min(max(left(), 0), 1000))
			// An attempt that has lost against another one may still read its request.
			resp, err := c.redriveStep(ctx, &r, proto.CloneOf(req))
			if err != nil {
				return err
			}
			req.StartOffset = max(req.GetStartOffset(), resp.GetNextOffset())
			result.Redriven += int(resp.GetRedriven())
			if result.Skipped += len(resp.GetSkipped()); r.OnProgress != nil {
				r.OnProgress(resp)
			}
			if resp.GetRemaining() == 0 {
				break
			}
		}
		return nil
	}
	requests, err := c.redriveRequests(ctx, &r)
	for i := 0; i < len(requests) && err == nil; i++ {
		err = run(requests[i])
	}
	return result, err
}

// redriveStep sends one request of a redrive.
func (c *Client) redriveStep(ctx context.Context, r *RedriveRequest, req *tapedeckv1.RedriveRequest,
) (*tapedeckv1.RedriveResponse, error) {
	if r.DryRun {
		resp, err := query(ctx, c, session.Route{},
			func(ctx context.Context, n *node) (*tapedeckv1.PreviewRedriveResponse, error) {
				return n.deadLetters.PreviewRedrive(ctx, &tapedeckv1.PreviewRedriveRequest{Redrive: req})
			})
		return resp.GetOutcome(), err
	}
	invoke := repeat[*tapedeckv1.RedriveResponse]
	if r.Max > 0 || len(r.Positions) > 0 { // a request whose response was lost may have used up the limit
		invoke = do[*tapedeckv1.RedriveResponse]
	}
	return invoke(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.RedriveResponse, error) {
			return n.redrive.Redrive(ctx, req)
		})
}

// redriveRequests returns the first request for each position, or else for each partition with messages.
func (c *Client) redriveRequests(ctx context.Context, r *RedriveRequest) (all []*tapedeckv1.RedriveRequest, _ error) {
	if r.Positions != nil && len(r.Positions) == 0 {
		return nil, fromModel(model.Invalid("positions", "is an empty list; pass nil for all dead letters"), false)
	}
	if r.To != "" { // the broker checks the target only when it has a message to copy
		if _, err := c.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: r.To}); err != nil {
			return nil, err
		}
	}
	for _, at := range r.Positions {
		all = append(all, &tapedeckv1.RedriveRequest{Partition: at.GetPartition(), Offset: new(at.GetOffset())})
	}
	if all != nil {
		return all, nil
	}
	t, err := c.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: r.Topic})
	for _, p := range t.GetPartitions() { // the end of a partition without a leader is not known
		if p.GetHighWatermark() > p.GetLogStart() || p.GetError() != nil {
			all = append(all, &tapedeckv1.RedriveRequest{Partition: p.GetPartition(), EndOffset: p.GetHighWatermark()})
		}
	}
	return all, err
}

// GetRedriveState counts the dead letters that wait for a redrive, and returns the states of given ones.
func (c *Client) GetRedriveState(ctx context.Context, r *tapedeckv1.GetRedriveStateRequest,
) (*tapedeckv1.GetRedriveStateResponse, error) {
	return query(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.GetRedriveStateResponse, error) {
			return n.redrive.GetRedriveState(ctx, r)
		})
}
