package checker

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestMessageIDs(t *testing.T) {
	const window = 100
	// Each publish has a payload of its own. It is stored at the time at, unless that is 0.
	type publish struct {
		id     string
		offset model.Offset
		at     model.Wall
	}
	for _, test := range []struct {
		name      string
		publishes []publish
		want      []string
	}{
		{"repeats and an expiry", []publish{{"a", 0, 1}, {"a", 0, 0}, {"a", 1, 1 + window}, {"a", 1, 0}}, nil},
		{"stored twice", []publish{{"a", 0, 1}, {"a", 1, window}}, []string{Duplicate, NotLinearizable}},
		{"dropped for another ID", []publish{{"a", 0, 1}, {"b", 0, 0}}, []string{LostWrite, NotLinearizable}},
		{"an expired offset", []publish{{"a", 0, 1}, {"a", 1, 1 + window}, {"a", 0, 0}}, []string{NotLinearizable}},
	} {
		h := &History{Ops: []Op{{Outcome: OutcomeOK, Create: &Create{Topic: "t", Partitions: 1, IDWindow: window}}}}
		log := FinalLog{Topic: "t"}
		for i, p := range test.publishes {
			payload, called := uint64(i+1), Moment(10*i+10)
			h.Ops = append(h.Ops, Op{Call: called, Return: called + 1, Outcome: OutcomeOK, Publish: &Publish{Topic: "t",
				Messages: []Published{{ID: p.id, Payload: payload}}, Offset: p.offset, Duplicate: p.at == 0}})
			if p.at != 0 {
				log.Messages = append(log.Messages, LogMessage{Offset: p.offset, Payload: payload, AppendTime: p.at})
				log.HighWatermark++
			}
		}
		report, _ := CheckAll(h, Final{Logs: []FinalLog{log}}, DefaultBudget)
		var got []string
		for _, v := range report.Failures() {
			got = append(got, v.Name)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: %v failed, want %v", test.name, got, test.want)
		}
	}
}
