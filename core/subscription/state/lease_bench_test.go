package state

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
)

// BenchmarkCompetingLeases applies 20 pulls that have all read the same 1,000 messages, and
// their acks, beside 4,000 older leases.
func BenchmarkCompetingLeases(b *testing.B) {
	var p Partition
	pull := func(from, to model.Offset, n uint64) {
		p.take(&taking{grant: lease.Grant{Session: 1, Delivery: 1}, room: n, window: MaxFailed}, from, to, nil)
	}
	pull(0, 4000, 4000)
	for b.Loop() {
		from := p.Edge()
		for range 20 {
			pull(from, from+1000, 50)
		}
		for range 20 {
			if err := p.ackAllOrNothing(AckItem{Ahead: Intervals{{p.cursor, p.cursor + 50}}}, 100_000); err != nil {
				b.Fatal(err)
			}
		}
	}
}
