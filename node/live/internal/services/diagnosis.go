package services

import (
	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/diagnosis"
)

func fromDiagnosis(d diagnosis.Diagnosis) *tapedeckv1.Diagnosis {
	out := &tapedeckv1.Diagnosis{
		Cause:     tapedeckv1.DiagnosisCause(d.Cause),
		Alarm:     d.Alarm,
		Summary:   d.Summary,
		Advice:    d.Advice,
		Topic:     d.Topic,
		Member:    string(d.Member),
		Attempts:  d.Attempts,
		LastError: d.LastError,
		Duration:  span(d.Duration),
	}
	if m := d.Message; m != nil {
		out.Partition = new(uint32(m.Partition))
		out.Offset = new(uint64(m.Offset))
	}
	if r := d.Rates; r != nil {
		out.AckRate = new(r.Acks)
		out.PublishRate = new(r.Publishes)
		out.CatchUpIn = span(r.CatchUpIn)
	}
	return out
}
