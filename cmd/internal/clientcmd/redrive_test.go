package clientcmd

import (
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

func TestAResumedRedriveCountsASkippedLetterOnce(t *testing.T) {
	r := &redriveReport{skipped: map[string]*skippedLetters{}, skippedBelow: map[uint32]uint64{}}
	resp := &tapedeckv1.RedriveResponse{Skipped: []*tapedeckv1.SkippedLetter{{Offset: 4, Reason: "large"}}, NextOffset: 5}
	r.add(resp)
	r.progressed = time.Time{}
	r.add(resp)
	if r.count != 1 || !r.progressed.IsZero() {
		t.Errorf("%d skipped, last progress at %v", r.count, r.progressed)
	}
}
