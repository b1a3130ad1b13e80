package core

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

// TestADiskThatKeepsNoRepairIsGivenUp: a repair that the read after it does not see
// is made again a few times, and reported. Readers get another replica's batches.
func TestADiskThatKeepsNoRepairIsGivenUp(t *testing.T) {
	r := newRig(t, 3, Limits{HotBytes: 1})
	r.cfg.Timing.ScrubEvery = time.Hour
	r.startAll()
	r.createTopic("orders", 1, 3)
	r.publish("n1", "orders", "a")
	r.publish("n1", "orders", "b")
	lead := r.nodes["n1"]
	for _, id := range r.names {
		if r.nodes[id].s.byGroup[firstPartition].r.Leading() {
			lead = r.nodes[id]
		}
	}
	lead.rots = true
	if _, err := r.call(lead.id, &call.Fetch{Topic: "orders", Offset: 0}); err != nil {
		t.Fatalf("a fetch from a disk that keeps nothing: %v", err)
	}
	r.run(firstRepairDelay / 2)
	if lead.repairs != maxRepairs {
		t.Fatalf("%d repairs in one attempt", lead.repairs)
	}
	if l := lead.s.Load(); l.Reads != 0 || l.Unrepaired == 0 {
		t.Fatalf("%+v", l)
	}
	if !strings.Contains(strings.Join(lead.notes, "\n"), "is losing writes") {
		t.Fatalf("nobody was told: %q", lead.notes)
	}
	lead.rots = false
	r.run(time.Second)
	if l := lead.s.Load(); l.DamagedRanges != 0 || l.Repaired != 1 {
		t.Fatalf("after the disk has recovered: %+v", l)
	}
}
