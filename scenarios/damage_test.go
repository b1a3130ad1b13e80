package scenarios

import (
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/sim"
)

// A node starts with a damaged batch that it has not applied, and cannot apply while it is isolated. The simulator
// must count it as damaged until the repair, or it could damage a second replica. After the checkpoint, no file shows
// the damage any more.
func TestALostBatchCountsAsDamage(t *testing.T) {
	const text = `swarm seed=1 nodes=3 safety=6s
topic orders partitions=3 replicas=3
timing checkpoint_after=500ms
limits straight_bytes=1
load operations=400 producers=2 payload=2000
strike damage n3 at=2s for=100ms unsynced=lose where=segments/ draw=7 stays=true
strike isolate n3 at=2010ms for=3s
verdict
----
passed
`
	want := []string{
		"the journal refers to damaged batches",
		"n3        network   heal to n1",
		"the journal referred to a damaged batch", // logged when the batch is applied
		"were repaired from node",
		"corruption repaired", // the simulator's own notice
	}
	var got []string
	r, err := sim.RunScenario(text, func(line string) {
		if i := slices.IndexFunc(want, func(event string) bool { return strings.Contains(line, event) }); i >= 0 {
			got = append(got, want[i])
		}
	})
	if err != nil || len(r.Differences) > 0 {
		t.Fatalf("%v, %v", r.Differences, err)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the events are\n%q\nwant\n%q", got, want)
	}
}
