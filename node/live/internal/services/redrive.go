package services

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// redriveService serves RedriveService.
type redriveService struct{ dispatcher *Dispatcher }

// Redrive implements RedriveService.
func (s redriveService) Redrive(
	ctx context.Context, req *tapedeckv1.RedriveRequest,
) (*tapedeckv1.RedriveResponse, error) {
	c, err := toRedrive(req)
	if err != nil {
		return nil, s.dispatcher.WireError(err)
	}
	return respond(ctx, s.dispatcher, c, func(r *call.RedriveResult) *tapedeckv1.RedriveResponse {
		return fromRedrive(r, c.Partition)
	})
}

func toRedrive(req *tapedeckv1.RedriveRequest) (*call.Redrive, *model.Error) {
	if req.GetToTopic() != "" && req.GetOnlyFailedSubscription() {
		return nil, model.Invalid("to_topic", "cannot be combined with delivery to only the failed subscription")
	}
	c := &call.Redrive{Topic: req.GetTopic(), Partition: model.Partition(req.GetPartition()),
		End: model.Offset(req.GetEndOffset()), MaxMessages: req.GetMaxMessages(),
		To: req.GetToTopic(), Start: model.Offset(req.GetStartOffset())}
	if req != nil {
		c.Only = (*model.Offset)(req.Offset)
	}
	return c, nil
}

func fromRedrive(r *call.RedriveResult, p model.Partition) *tapedeckv1.RedriveResponse {
	out := &tapedeckv1.RedriveResponse{Redriven: r.Redriven, Remaining: r.Remaining, Warnings: r.Warnings,
		Targets: map[string]uint32{}, NextOffset: uint64(r.Next)}
	for _, skipped := range r.Skipped {
		out.Skipped = append(out.Skipped, &tapedeckv1.SkippedLetter{Partition: uint32(p),
			Offset: uint64(skipped.Offset), Reason: text(skipped.Reason)})
	}
	for _, target := range r.Targets {
		out.Targets[target.Name] = target.Messages
	}
	return out
}

// GetRedriveState implements RedriveService.
func (s redriveService) GetRedriveState(
	ctx context.Context, req *tapedeckv1.GetRedriveStateRequest,
) (*tapedeckv1.GetRedriveStateResponse, error) {
	c := &call.GetRedrive{Topic: req.GetTopic()}
	for _, at := range req.GetPositions() {
		c.Positions = append(c.Positions, position(at.GetPartition(), at.GetOffset()))
	}
	return respond(ctx, s.dispatcher, c, func(r *call.GetRedriveResult) *tapedeckv1.GetRedriveStateResponse {
		out := &tapedeckv1.GetRedriveStateResponse{Waiting: r.Waiting, Backlog: fromBacklog(&r.Backlog)}
		for _, state := range r.States {
			out.States = append(out.States, letterStates[state])
			out.Passed = append(out.Passed, state != call.LetterWaiting)
		}
		return out
	})
}

var letterStates = map[call.LetterState]tapedeckv1.LetterState{
	call.LetterWaiting:   tapedeckv1.LetterState_LETTER_STATE_WAITING,
	call.LetterRedriven:  tapedeckv1.LetterState_LETTER_STATE_REDRIVEN,
	call.LetterDismissed: tapedeckv1.LetterState_LETTER_STATE_DISMISSED,
	call.LetterHandled:   tapedeckv1.LetterState_LETTER_STATE_HANDLED,
}
