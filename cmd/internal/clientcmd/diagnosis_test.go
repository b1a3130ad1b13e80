package clientcmd

import (
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

func TestDiagnosisCells(t *testing.T) {
	stuck := &tapedeckv1.Diagnosis{Cause: tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_STUCK, Alarm: true,
		Partition: new(uint32(1)), Member: "a"}
	failing := &tapedeckv1.Diagnosis{Cause: tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_FAILING, Partition: new(uint32(1))}
	behind := &tapedeckv1.SubscriptionPartition{Lag: 1}
	open := &tapedeckv1.GetSubscriptionResponse{CircuitBreaker: true, Breaker: &tapedeckv1.BreakerStatus{
		State: tapedeckv1.BreakerState_BREAKER_STATE_OPEN, OpenFor: durationpb.New(4e9)}}
	for i, c := range [][2]string{
		{diagnosisCell(nil), ""},
		{diagnosisCell(&tapedeckv1.Diagnosis{Cause: 99, Alarm: true, Summary: "New."}), "unknown (ALARM): New."},
		{partitionDiagnosis(stuck, behind), ""},
		{partitionDiagnosis(failing, behind), "failing"},
		{memberDiagnosis(stuck, "a", false), "stuck (ALARM)"},
		{memberDiagnosis(stuck, "b", true), spareText},
		{breakerText(open), "on, open for 4s"},
	} {
		if c[0] != c[1] {
			t.Errorf("case %d: got %q, want %q", i, c[0], c[1])
		}
	}
}
