//go:build integration

package main

import (
	"fmt"
	"strings"
	"testing"
)

func parse(output string) *observed {
	o := newObserved()
	o.parse(output)
	return o
}

func TestIntegrationJudge(t *testing.T) {
	const acks = "acked p 0 -1\nfailed p 1 x\nfailed p 2 x\nacked p 3 -1\nflushed p 4\n"
	for _, c := range []struct {
		name, log, output string
		promised          promise
		want              string
	}{
		{"correct", "0 3", acks, exactlyOnce.fewRetries(), ""},
		{"failure", "0 3", acks, exactlyOnce, "failure: failed p 1"},
		{"loss", "3", acks, atLeastOnce.fewRetries(), "loss"},
		{"duplicate", "0 0 3", acks, exactlyOnce.fewRetries(), "duplicate"},
		{"retried batch", "0 3 0 3", acks, inOrder.fewRetries(), ""},
		{"late request", "0 3 0", acks, inOrder.fewRetries(), "reordering"},
		{"wrong offset", "0", "acked p 0 2\nflushed p 1\n", exactlyOnce, "acknowledged at offset 2"},
		{"no outcome", "0", "flushed p 1\n", exactlyOnce, "exactly one outcome"},
		{"dead producer", "", "failed p 0 x\nflushed p 1\n", promise{}, "failure"},
		{"acks=0 on a broken connection", "0", acks, promise{}, ""},
		{"acks=0 and nothing arrives", "", acks, promise{}, "none of the last"},
		{"reset", "", "read static 0 0 p -1\n", promise{}, "offset reset"},
		{"beyond the end", "", "read static 0 1 p 0\n", promise{}, "beyond"},
	} {
		log := topicLog{{{payload: "p -1"}}}
		for number := range strings.FieldsSeq(c.log) {
			for _, group := range []string{dynamicGroup, staticGroup} {
				c.output += fmt.Sprintf("read %s 0 %d p %s\n", group, len(log[0]), number)
			}
			log.add(position{0, int64(len(log[0]))}, "p "+number)
		}
		got := judge(map[string]promise{"p": c.promised}, parse(c.output), log)
		if (len(got) == 0) != (c.want == "") || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, got, c.want)
		}
	}
	if got := judgeGroup("g", nil, topicLog{{{payload: "p -1"}, {position{0, 1}, "p 0"}}}); len(got) != 1 {
		t.Errorf("a skipped record gives %v", got)
	}
	if got := parse("fatal p fenced\nacked p").problems; fmt.Sprint(got) != "[fatal p fenced]" {
		t.Errorf("a fatal error and a partial line give %q", got)
	}
}
