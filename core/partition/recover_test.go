package partition

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// The lost replicas have trimmed the offsets below 10 and uploaded those below 26. Each offset takes one byte.
func TestARecoveryAdoptsABackupThatEndsWithinASegment(t *testing.T) {
	ref := func(level uint8, base, end model.Offset) tier.Ref {
		return tier.Ref{Level: level, Base: base, End: end, Bytes: uint64(end - base)}
	}
	for name, refs := range map[string][]tier.Ref{
		"objects": {ref(0, 10, 20), ref(0, 20, 23), ref(0, 23, 26)},
		"a page":  {ref(1, 10, 26)},
	} {
		m := New(Config{Topic: testTopic})
		m.st.next, m.st.evictedBytes, m.st.bytes = 30, 20, 10
		m.st.segments = []Segment{{Base: 20, Bytes: 10}}
		m.st.remote = tier.Log{Refs: []tier.Ref{ref(0, 0, 10), ref(0, 10, 20), ref(0, 20, 23)}}

		m.replaceLogStart(&group.Offline{}, &tier.Backup{Log: tier.Log{Refs: refs, Start: 10}, End: 26})
		s := &m.st
		got := [...]model.Offset{s.logStart(), s.localStart(), s.tieredEnd(), s.next}
		if got != [...]model.Offset{10, 20, 26, 30} || s.evictedBytes != 10 || s.bytes != 10 {
			t.Errorf("%s: bounds %v, %d bytes evicted and %d on disk", name, got, s.evictedBytes, s.bytes)
		}
	}
}
