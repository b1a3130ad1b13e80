package services

import (
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
)

func fromDiagnosis(d diagnosis.Diagnosis) *tapedeckv1.Diagnosis {
	out := &tapedeckv1.Diagnosis{
		Cause:     tapedeckv1.DiagnosisCause(d.Cause),
		Alarm:     d.Alarm,
		Summary:   text(d.Summary),
		Advice:    d.Advice,
		Topic:     d.Topic,
		Member:    string(d.Member),
		Attempts:  d.Attempts,
		LastError: text(d.LastError),
		Duration:  span(d.Duration),
	}
	if m := d.Message; m != nil {
		out.Partition = new(uint32(m.Partition))
		out.Offset = new(uint64(m.Offset))
		out.MessageIsCause = d.MessageIsCause
	}
	if r := d.Rates; r != nil {
		out.AckRate = new(r.Acks)
		out.PublishRate = new(r.Publishes)
		out.CatchUpIn = span(r.CatchUpIn)
	}
	return out
}

func fromPause(h *call.Health) *tapedeckv1.Pause {
	if !h.Pause.Paused {
		return nil
	}
	out := &tapedeckv1.Pause{StartTime: wall(h.Now - model.Wall(h.Pause.For)), Principal: text(h.Pause.By)}
	if h.Pause.Remaining > 0 {
		out.EndTime = wall(h.Now + model.Wall(h.Pause.Remaining))
	}
	return out
}

func fromBreaker(b call.BreakerStatus) *tapedeckv1.BreakerStatus {
	if b.State == call.BreakerOff {
		return nil
	}
	out := &tapedeckv1.BreakerStatus{State: tapedeckv1.BreakerState_BREAKER_STATE_CLOSED, DeadLettersLeft: b.BudgetLeft}
	if b.State == call.BreakerOpen {
		out.State = tapedeckv1.BreakerState_BREAKER_STATE_OPEN
		out.OpenFor = durationpb.New(b.OpenFor)
	}
	return out
}
