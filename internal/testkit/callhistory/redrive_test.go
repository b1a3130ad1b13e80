package callhistory

import (
	"testing"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/deadletter"
)

func TestASecondCopyOfOneLetterStaysUnmarked(t *testing.T) {
	copied := checker.LogMessage{Payload: 7, Producer: deadletter.FirstCopyProducer}
	final := checker.Final{Logs: []checker.FinalLog{
		{Topic: "dead", HighWatermark: 1, Messages: []checker.LogMessage{{Payload: 7}}},
		{Topic: "t", HighWatermark: 3, Messages: []checker.LogMessage{{Payload: 7}, copied, copied}},
	}}
	var redrives Redrives
	redrives.Note(&call.Redrive{Topic: "dead"})
	redrives.Note(&call.Redrive{Topic: "dead"})
	redrives.Mark(&final)
	if m := final.Logs[1].Messages; m[0].Redriven || !m[1].Redriven || m[2].Redriven {
		t.Errorf("only the first copy may be marked: %+v", m)
	}
}
