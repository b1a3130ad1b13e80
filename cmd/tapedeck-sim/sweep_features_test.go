package main

import (
	"regexp"
	"strings"
	"testing"
)

func TestFeatureTallyNamesThePairsThatNeverMet(t *testing.T) {
	tally := newFeatureTally()
	tally.add([]string{"push", "compaction", "redrive"}, 30)
	tally.add([]string{"push", "compaction"}, 20)
	tally.add(nil, 50)
	out := tally.report(100, true)

	push := regexp.MustCompile(`(?m)^feature +push +2 seeds +50% of events; never with (.*)$`)
	line := push.FindStringSubmatch(out)
	if line == nil || !strings.Contains(line[1], "scheduling") || strings.Contains(line[1], "redrive") {
		t.Errorf("the line of push is wrong:\n%s", out)
	}
	if !strings.Contains(out, "features  3 of ") {
		t.Errorf("three pairs met:\n%s", out)
	}
}
