package subscription

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/group"
)

func TestForeignEntryStopsTheReplica(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Fatal("an entry nobody can read was passed over")
		}
	}()
	New(Config{Group: testGroup}).Apply(nil, group.Entry{Index: 1, Term: 1, Data: []byte{9, 9, 9}})
}

func TestPlan(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		members := rapid.IntRange(1, 12).Draw(t, "members")
		owners := rapid.SliceOfN(rapid.IntRange(-1, members-1), 0, 40).Draw(t, "owners")
		give, quota := plan(owners, members, func(int) int { return 0 })
		held, sum, given := make([]int, members), 0, 0
		var free []int
		for p, o := range owners {
			if o >= 0 {
				held[o]++
			}
			if o < 0 || give[p] {
				free = append(free, p)
			}
			if give[p] {
				given++
			}
		}
		least := 0 // moves no balanced assignment can do without
		low, high := len(owners)/members, (len(owners)+members-1)/members
		over := 0
		for m, n := range held {
			sum += quota[m]
			if quota[m] != low && quota[m] != high {
				t.Fatalf("quota %v", quota)
			}
			least += max(0, n-high)
			if n >= high {
				over++
			}
		}
		if odd := len(owners) % members; odd > 0 {
			least += max(0, over-odd) // only so many may keep the odd one
		}
		if sum != len(owners) || given != least {
			t.Fatalf("owners %v: %d given, %d needed; quota %v", owners, given, least, quota)
		}
		to := share(owners, quota, free)
		if len(to) != len(free) {
			t.Fatalf("%d of %d free partitions found an owner", len(to), len(free))
		}
		counts := make([]int, members)
		for p, o := range owners {
			if m, ok := to[p]; ok {
				o = m
			}
			counts[o]++
		}
		for m := range counts {
			if counts[m] != quota[m] {
				t.Fatalf("counts %v, quota %v", counts, quota)
			}
		}
	})
}
