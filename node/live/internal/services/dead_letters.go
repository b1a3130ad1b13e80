package services

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
)

// deadLetterTimeout keeps an unavailable dead-letter topic from holding up the description of a subscription.
const deadLetterTimeout = time.Second

// deadLetterService serves DeadLetterService.
type deadLetterService struct{ dispatcher *Dispatcher }

// DismissDeadLetters implements DeadLetterService.
func (s deadLetterService) DismissDeadLetters(
	ctx context.Context, req *tapedeckv1.DismissDeadLettersRequest,
) (*tapedeckv1.DismissDeadLettersResponse, error) {
	c := &call.DismissDeadLetters{Topic: req.GetTopic(), Partition: model.Partition(req.GetPartition()),
		End: model.Offset(req.GetEndOffset()), Only: (*model.Offset)(req.Offset)}
	return respond(ctx, s.dispatcher, c, func(r *call.DeadLettersDismissed) *tapedeckv1.DismissDeadLettersResponse {
		return &tapedeckv1.DismissDeadLettersResponse{Dismissed: r.Dismissed, Remaining: r.Remaining}
	})
}

// PreviewRedrive implements DeadLetterService.
func (s deadLetterService) PreviewRedrive(
	ctx context.Context, req *tapedeckv1.PreviewRedriveRequest,
) (*tapedeckv1.PreviewRedriveResponse, error) {
	c, err := toRedrive(req.GetRedrive())
	if err != nil {
		return nil, s.dispatcher.WireError(err)
	}
	c.DryRun = true
	return respond(ctx, s.dispatcher, c, func(r *call.RedriveResult) *tapedeckv1.PreviewRedriveResponse {
		return &tapedeckv1.PreviewRedriveResponse{Outcome: fromRedrive(r, c.Partition)}
	})
}

func fromBacklog(b *call.DeadLetterBacklog) *tapedeckv1.DeadLetterBacklog {
	out := &tapedeckv1.DeadLetterBacklog{Waiting: b.Waiting, AtMost: b.AtMost, Lost: b.Lost, Consumer: b.Consumer,
		RetentionUsed: float64(b.RetentionUsedPermille) / 1000}
	if b.Lost > 0 {
		out.LastLossTime = timestamppb.New(time.Unix(0, int64(b.LastLoss)))
	}
	return out
}

// deadLetterBacklog returns nil if the subscription's dead letters cannot be counted for the caller.
func (d *Dispatcher) deadLetterBacklog(ctx context.Context, s *model.Subscription) *tapedeckv1.DeadLetterBacklog {
	if s.Settings.DeadLetterTopic == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, deadLetterTimeout)
	defer cancel()
	result, err := d.Guard.Peek(ctx, &call.GetRedrive{Topic: s.Settings.DeadLetterTopic})
	if err != nil {
		return nil
	}
	backlog := result.(*call.GetRedriveResult).Backlog
	backlog.AtMost = backlog.AtMost || backlog.Sources > 1
	return fromBacklog(&backlog)
}

// mentionDeadLetters adds a subscription's waiting dead letters to its diagnosis.
func mentionDeadLetters(s *tapedeckv1.GetSubscriptionResponse) {
	backlog := s.GetDeadLetterBacklog()
	letters := diagnosis.DeadLetters{Topic: s.GetDeadLetterTopic(), Waiting: backlog.GetWaiting(),
		AtMost: backlog.GetAtMost()}
	if letters.AtMost && s.DeadLetters != nil { // the others may be another subscription's
		letters.Waiting = min(letters.Waiting, s.GetDeadLetters())
	}
	d := s.GetDiagnosis()
	d.Summary, d.Advice = letters.Amend(d.GetSummary(), d.GetAdvice())
}
