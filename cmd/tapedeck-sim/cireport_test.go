package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/sim"
)

func readSuites(t *testing.T, path string) []*junitSuite {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var all junitSuites
	if err := xml.Unmarshal(text, &all); err != nil {
		t.Fatalf("%v:\n%s", err, text)
	}
	return all.Suites
}

func TestJUnit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new", "junit.xml")
	report, err := startCIReport(path, "")
	if err != nil {
		t.Fatal(err)
	}
	if suites := readSuites(t, path); len(suites) != 1 || suites[0].Errors != 1 {
		t.Errorf("a killed sweep would leave %+v", suites)
	}

	const output = "\x1b[31m<red>]]>\x00\xff\ufffe"
	report.Add(reportCase{Suite: "s", Exit: sim.SafetyBroken, Reason: output,
		Output: strings.Repeat(output, maxOutputBytes)})
	report.Add(reportCase{Suite: "s", Exit: sim.Undecided})
	report.Add(reportCase{Suite: "s", Verdict: skippedCase})
	report.Add(reportCase{Suite: "s"})
	if err := report.Finish(130, "interrupted", "by a signal"); err != nil {
		t.Fatal(err)
	}
	suites := readSuites(t, path)
	if s := suites[0]; s.Tests != 4 || s.Failures != 1 || s.Errors != 1 || s.Skipped != 1 {
		t.Errorf("got %d tests, %d failures, %d errors and %d skipped", s.Tests, s.Failures, s.Errors, s.Skipped)
	}
	failure := suites[0].Cases[0].Failure
	if !strings.HasPrefix(failure.Text, `\x1b[31m<red>]]>\x00`) || len(failure.Text) > 2*maxOutputBytes {
		t.Errorf("the output has %d bytes: %.40q", len(failure.Text), failure.Text)
	}
	if len(suites) != 2 || suites[1].Cases[0].Error.Message != "by a signal" {
		t.Errorf("the interrupt is missing from %+v", suites)
	}
}
