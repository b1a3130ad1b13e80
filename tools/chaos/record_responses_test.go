package main

import (
	"slices"
	"strings"
	"testing"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/batch"
)

func TestAResponseThatCannotBeRecordedFailsTheRun(t *testing.T) {
	run := batch.Encode([]batch.Message{{Payload: []byte("a")}, {Payload: []byte("b")}}, batch.Options{})
	damaged := slices.Clone(run)
	damaged[len(damaged)-1] ^= 1
	fetch := &tapedeckv1.FetchRequest{Topic: "orders"}
	fetched := func(from, to uint64, run []byte) *tapedeckv1.FetchResponse {
		return &tapedeckv1.FetchResponse{NextOffset: 2, Ranges: []*tapedeckv1.BatchRange{{From: from, To: to, Run: run}}}
	}
	ack := &tapedeckv1.AckRequest{UpTo: []*tapedeckv1.AckUpTo{{Partition: 1, NextOffset: 2}}}
	acked := func(partition uint32) *tapedeckv1.AckResponse {
		return &tapedeckv1.AckResponse{Results: []*tapedeckv1.AckResult{{Partition: partition}}}
	}
	for _, c := range []struct {
		name              string
		request, response any
		complaint         string // empty if the response is valid
	}{
		{"valid fetch", fetch, fetched(0, 2, run), ""},
		{"late start", fetch, fetched(1, 2, run), "starts at offset 1"},
		{"early end", fetch, fetched(0, 1, run), "end at offset 1"},
		{"damaged fetch", fetch, fetched(0, 2, damaged), "checksum"},
		{"damaged pull", &tapedeckv1.PullRequest{},
			&tapedeckv1.PullResponse{Ranges: fetched(0, 2, damaged).GetRanges()}, "checksum"},
		{"valid ack", ack, acked(1), ""},
		{"ack without a result", ack, &tapedeckv1.AckResponse{}, "has results for []"},
		{"ack of another partition", ack, acked(2), "has results for [2]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRecorder()
			end := (&tap{r: r}).note(c.request)
			end(c.response, nil)
			outcome := r.history.Ops[0].Outcome
			if c.complaint == "" {
				if r.strange != nil || outcome != checker.OutcomeOK {
					t.Fatalf("got the outcome %s and the complaint %v", outcome, r.strange)
				}
				return
			}
			hasComplained := r.strange != nil && strings.Contains(r.strange.Error(), c.complaint)
			if !hasComplained || outcome != checker.OutcomeUnknown {
				t.Fatalf("want an unknown outcome and %q, got %s and %v", c.complaint, outcome, r.strange)
			}
		})
	}
}
