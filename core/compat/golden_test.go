package compat

import (
	"testing"

	"github.com/tapedeck/tapedeck/tools/fixtures"
	"github.com/tapedeck/tapedeck/tools/released"
)

// The rows of a released version must list exactly the numbers that its release knew.
func TestReleasedNumbersMatchTheGoldenSamples(t *testing.T) {
	formats := map[string]Format{
		"Identity": Identity, "Manifest": Manifest, "Checkpoint": Checkpoint, "JournalFrame": JournalFrame,
		"RecordType": RecordType, "RecordFlags": RecordFlags, "RaftRecord": RaftRecord,
		"GroupDefinition": GroupDefinition, "GroupKind": GroupKind, "Founding": Founding,
		"SegmentFooter": SegmentFooter, "Batch": Batch, "Packet": Packet, "PacketItem": PacketItem,
		"CallKind": CallKind, "MetaCommand": MetaCommand, "MetaSnapshot": MetaSnapshot,
		"PartitionCommand": PartitionCommand, "PartitionCommandKind": PartitionCommandKind,
		"PartitionSnapshot": PartitionSnapshot, "CoordinatorCommand": CoordinatorCommand,
		"CoordinatorCommandKind": CoordinatorCommandKind, "CoordinatorSnapshot": CoordinatorSnapshot,
		"TieredObject": TieredObject, "OpenSegments": OpenSegments,
	}
	type number struct {
		format Format
		n      uint32
	}
	// Release 40f2275 ignores the hello trailer and never writes it, so it has no sample.
	since := map[number]Version{{PacketItem, 8}: V1}
	for _, s := range fixtures.Samples(t) { // oldest first
		for name, n := range s.Covers {
			f, ok := formats[name]
			if since[number{f, n}] == 0 {
				since[number{f, n}] = Version(s.Release)
			}
			if v, err := f.Since(n); !ok || v != since[number{f, n}] {
				t.Errorf("version %d has %s %d, but the table gives version %d, error %v", s.Release, name, n, v, err)
			}
		}
	}
	for f, row := range table {
		for _, k := range row.known {
			for n := k.first; n <= k.last && int(k.since) <= len(released.All()); n++ {
				if since[number{Format(f), n}] == 0 {
					t.Errorf("%s %d has no version %d sample; a new number belongs to a later version", row.name, n, k.since)
				}
			}
		}
	}
}

// The simulator takes every version below Latest for a release.
func TestEveryEarlierVersionIsReleased(t *testing.T) {
	all := released.All()
	for i, r := range all {
		if int(r.Version) != i+1 {
			t.Errorf("line %d of releases.txt has version %d", i+1, r.Version)
		}
	}
	if n := Version(len(all)); n != Latest() && n != Latest()-1 {
		t.Errorf("releases.txt ends at version %d, but Latest is %d", n, Latest())
	}
}
