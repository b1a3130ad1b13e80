package main

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestBlindReportCountsOnlyDetectedBugs(t *testing.T) {
	var printed bytes.Buffer
	bugs := []bug{{number: 1, name: "one"}, {number: 2, name: "two"}}
	results := []blindResult{{seed: 5, why: "lost write at 3.5s: t/0", cpu: time.Minute}, {cpu: 3 * time.Minute}}
	if err := new(blindCommand).report(&output{Writer: &printed}, bugs, results); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"| 1 | one | 5 | 60 | lost write |", "| 2 | two | MISSED | 180 |",
		"1 of 2 in 4.0 core-minutes: 0.25 per core-minute"} {
		if !strings.Contains(printed.String(), want) {
			t.Errorf("no %q in\n%s", want, printed.String())
		}
	}
}

func TestASweepEndsAtItsCPULimit(t *testing.T) {
	c := sweepCommand{Workers: 1, CPU: time.Nanosecond}
	if got := c.sweep(&output{Writer: new(bytes.Buffer)}, 5, 1000).seeds; got != 1 {
		t.Errorf("ran %d seeds, want only the first", got)
	}
}

func TestBlindSampleApplies(t *testing.T) {
	root, err := moduleRoot()
	if err != nil {
		t.Fatal(err)
	}
	bugs, err := readSample(filepath.Join(root, "scenarios", "blind", "7"))
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range bugs {
		if _, err := b.apply(root); err != nil {
			t.Error(err)
		}
	}
}
