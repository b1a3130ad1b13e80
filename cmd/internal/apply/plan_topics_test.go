package apply

import (
	"slices"
	"testing"
)

// A dump of an older cluster can have one.
func TestANewCompactedDeadLetterTopicNeedsAConfirmation(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	const text = `
topics: [{name: jobs, replicas: 1}, {name: dead, replicas: 1, cleanup: compact, min-compaction-lag: 1h}]
subscriptions: [{name: jobs/run, max-attempts: 3, dead-letter-topic: dead}]`
	plan, err := admin.plan(text)
	must(t, err)
	asks := func(c *Change) bool { return c.Name == "dead" && len(c.Losses) > 0 }
	if !slices.ContainsFunc(plan.Changes, asks) {
		t.Errorf("no change asks: %v", plan.Changes)
	}
	admin.execute(plan)
	plan, err = admin.plan(text)
	must(t, err)
	if len(plan.Changes) > 0 {
		t.Errorf("changes remain: %v", plan.Changes)
	}
}
