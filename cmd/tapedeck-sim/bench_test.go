package main

import (
	"strings"
	"testing"
	"time"
)

func TestBenchReportsBothRuns(t *testing.T) {
	var printed strings.Builder
	out := &output{Writer: &printed}
	err := (&benchCommand{Seeds: "1", Light: 5 * time.Second}).Run(out)
	if err != nil || out.exit != 0 {
		t.Fatalf("got %v and exit code %d, want success:\n%s", err, out.exit, &printed)
	}
	for _, want := range []string{"seeds     1: ", "light     three nodes"} {
		if !strings.Contains(printed.String(), want) {
			t.Errorf("the output lacks %q:\n%s", want, &printed)
		}
	}
}
