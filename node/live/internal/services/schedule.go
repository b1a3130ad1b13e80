package services

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// scheduleService serves ScheduleService.
type scheduleService struct{ dispatcher *Dispatcher }

// Schedule implements ScheduleService.
func (s scheduleService) Schedule(
	ctx context.Context, req *tapedeckv1.ScheduleRequest,
) (*tapedeckv1.ScheduleResponse, error) {
	return translate(ctx, s.dispatcher, req, toSchedule, func(r *call.ScheduleResult) *tapedeckv1.ScheduleResponse {
		out := &tapedeckv1.ScheduleResponse{Duplicate: r.Duplicate}
		for i, id := range r.IDs {
			isRepeat := r.Repeated != nil && r.Repeated[i]
			out.Results = append(out.Results,
				&tapedeckv1.ScheduleResult{Id: id, DueTime: wall(r.Times[i]), Duplicate: r.Duplicate || isRepeat})
		}
		return out
	})
}

func toSchedule(req *tapedeckv1.ScheduleRequest) (*call.Schedule, *model.Error) {
	plain := &tapedeckv1.PublishRequest{Producer: req.GetProducer()}
	for _, m := range req.GetMessages() {
		plain.Messages = append(plain.Messages, m.GetMessage())
	}
	p, err := toPublish(plain)
	if err != nil {
		return nil, err
	}
	c := &call.Schedule{Topic: req.GetTopic(), Messages: make([]call.ScheduledMessage, len(p.Messages)),
		Producer: p.Producer, Epoch: p.Epoch, Sequence: p.Sequence, Start: p.Start}
	for i, m := range req.GetMessages() {
		field := fmt.Sprintf("messages[%d]", i)
		due, badTime := moment(field+".due_time", m.GetDueTime())
		delay, badDelay := duration(field+".delay", m.GetDelay())
		switch {
		case m.GetMessage() == nil:
			err = model.Invalid(field+".message", "is missing")
		case m.GetDue() == nil:
			err = model.Invalid(field, "needs a due_time or a delay")
		case m.GetId() != "":
			err = model.Invalid(field+".id", "is assigned by the broker; leave it empty")
		}
		if err = cmp.Or(err, badTime, badDelay); err != nil {
			return nil, err
		}
		c.Messages[i] = call.ScheduledMessage{Message: p.Messages[i], Due: due, Delay: delay,
			HasPartition: m.Partition != nil, Partition: model.Partition(m.GetPartition())}
	}
	return c, nil
}

// ListScheduled implements ScheduleService.
func (s scheduleService) ListScheduled(
	ctx context.Context, req *tapedeckv1.ListScheduledRequest,
) (*tapedeckv1.ListScheduledResponse, error) {
	return translate(ctx, s.dispatcher, req, toListScheduled, fromListScheduled)
}

func toListScheduled(req *tapedeckv1.ListScheduledRequest) (*call.ListScheduled, *model.Error) {
	from, err := strconv.ParseUint(cmp.Or(req.GetPageToken(), "0"), 10, 64)
	switch {
	case err != nil:
		return nil, model.Invalid("page_token", "is not a next_page_token of this list")
	case req.GetPageSize() < 0:
		return nil, model.Invalid("page_size", "%d is negative", req.GetPageSize())
	}
	return &call.ListScheduled{Topic: req.GetTopic(), From: model.Offset(from),
		MaxMessages: uint32(req.GetPageSize())}, nil
}

func fromListScheduled(r *call.ListScheduledResult) *tapedeckv1.ListScheduledResponse {
	out := &tapedeckv1.ListScheduledResponse{Pending: r.Pending, Problem: text(r.Problem), Lost: r.Lost,
		LostIds: r.LostIDs}
	if r.Next != 0 {
		out.NextPageToken = fmt.Sprint(r.Next)
	}
	for _, m := range r.Messages {
		message := &tapedeckv1.Message{Key: m.Key, Payload: m.Payload, EventTime: wall(m.EventTime),
			Attributes: make(map[string]string, len(m.Attributes)), Tombstone: tombstone(&m.Message),
			Id: messageID(&m.Message)}
		for _, a := range m.Attributes {
			if !a.IsID() {
				message.Attributes[a.Name] = a.Value
			}
		}
		listed := &tapedeckv1.ScheduledMessage{Id: m.ID, Message: message,
			Due: &tapedeckv1.ScheduledMessage_DueTime{DueTime: wall(m.Due)}}
		if m.HasPartition {
			listed.Partition = new(uint32(m.Partition))
		}
		out.Messages = append(out.Messages, listed)
	}
	return out
}

// CancelScheduled implements ScheduleService.
func (s scheduleService) CancelScheduled(
	ctx context.Context, req *tapedeckv1.CancelScheduledRequest,
) (*tapedeckv1.CancelScheduledResponse, error) {
	c := &call.CancelScheduled{Topic: req.GetTopic(), IDs: req.GetIds()}
	return respond(ctx, s.dispatcher, c, func(r *call.CancelScheduledResult) *tapedeckv1.CancelScheduledResponse {
		return &tapedeckv1.CancelScheduledResponse{CanceledIds: r.Canceled}
	})
}
