package client

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// DismissDeadLetters ends the wait of the dead letters at one or more positions, without republishing them. They stay
// in the topic, and Redrive still republishes one that it names.
//
// The count leaves out letters that did not wait, and those of a request whose response was lost. It is safe to
// repeat the call.
func (c *Client) DismissDeadLetters(ctx context.Context, topic string, positions ...*tapedeckv1.LetterPosition,
) (dismissed int, _ error) {
	if len(positions) == 0 { // the caller's selection may have matched nothing
		return 0, fromModel(model.Invalid("positions", "is empty; DismissAllDeadLetters dismisses all that wait"), false)
	}
	return c.dismiss(ctx, topic, positions)
}

// DismissAllDeadLetters is DismissDeadLetters for all letters that wait now.
func (c *Client) DismissAllDeadLetters(ctx context.Context, topic string) (dismissed int, _ error) {
	return c.dismiss(ctx, topic, nil)
}

func (c *Client) dismiss(ctx context.Context, topic string, positions []*tapedeckv1.LetterPosition,
) (dismissed int, _ error) {
	selections, err := c.redriveRequests(ctx, &RedriveRequest{Topic: topic, Positions: positions})
	if err != nil {
		return 0, err
	}
	for _, s := range selections {
		req := &tapedeckv1.DismissDeadLettersRequest{Topic: topic, Partition: s.GetPartition(), Offset: s.Offset,
			EndOffset: s.GetEndOffset()}
		for more := true; more; {
			resp, err := repeat(ctx, c, session.Route{},
				func(ctx context.Context, n *node) (*tapedeckv1.DismissDeadLettersResponse, error) {
					return n.deadLetters.DismissDeadLetters(ctx, req)
				})
			if err != nil {
				return dismissed, err
			}
			dismissed += int(resp.GetDismissed())
			more = resp.GetRemaining() > 0
		}
	}
	return dismissed, nil
}
