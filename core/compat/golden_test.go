package compat

import (
	"testing"

	"github.com/tapedeck/tapedeck/tools/fixtures"
)

// The version 1 rows of the table must list exactly the numbers that the release knew.
func TestV1NumbersMatchTheGoldenSamples(t *testing.T) {
	formats := map[string]Format{
		"Identity": Identity, "Manifest": Manifest, "Checkpoint": Checkpoint, "JournalFrame": JournalFrame,
		"RecordType": RecordType, "RecordFlags": RecordFlags, "RaftRecord": RaftRecord,
		"GroupDefinition": GroupDefinition, "GroupKind": GroupKind, "Founding": Founding,
		"SegmentFooter": SegmentFooter, "Batch": Batch, "Packet": Packet, "PacketItem": PacketItem,
		"CallKind": CallKind, "MetaCommand": MetaCommand, "MetaSnapshot": MetaSnapshot,
		"PartitionCommand": PartitionCommand, "PartitionCommandKind": PartitionCommandKind,
		"PartitionSnapshot": PartitionSnapshot, "CoordinatorCommand": CoordinatorCommand,
		"CoordinatorCommandKind": CoordinatorCommandKind, "CoordinatorSnapshot": CoordinatorSnapshot,
	}
	type number struct {
		format Format
		n      uint32
	}
	// The release ignores the hello trailer and never writes it, so it has no sample.
	covered := map[number]bool{{PacketItem, 8}: true}
	for _, s := range fixtures.Samples(t) {
		for name, n := range s.Covers {
			f, ok := formats[name]
			if v, err := f.Since(n); !ok || v != V1 {
				t.Errorf("version 1 has %s %d, but the table gives version %d, error %v", name, n, v, err)
			}
			covered[number{f, n}] = true
		}
	}
	for f, row := range table {
		for _, k := range row.known {
			for n := k.first; n <= k.last && k.since == V1; n++ {
				if !covered[number{Format(f), n}] {
					t.Errorf("%s %d has no version 1 sample; a new number belongs to a later version", row.name, n)
				}
			}
		}
	}
}
