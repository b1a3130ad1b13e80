package bench

import (
	"context"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/client"
)

// Against publishes by l and by another load in turns, a round each. The result is of l's
// rounds, and a note compares them with the other's before and after each: what a disk and
// a machine give changes more from minute to minute than most loads differ.
func Against(ctx context.Context, c *client.Client, l, other Load, meter Meter) (*Result, error) {
	r, beside := &Result{Name: l.Topic, Kind: "publish", Settings: l}, &Result{}
	rounds := l.Rounds
	l.Rounds, other.Rounds = 1, 1
	for i := range 2*rounds + 1 {
		into, load := beside, other
		if i%2 == 1 {
			into, load = r, l
		}
		one, err := Publish(ctx, c, load, meter)
		if err != nil {
			return r, err
		}
		into.Join(one)
	}
	less := losses(beside.Rounds, r.Rounds, func(f *Figures) float64 { return f.PerSecond })
	r.Notes = append(r.Notes, fmt.Sprintf("%d partitions reach %.0f messages/s, %d reach %.0f in the rounds before and "+
		"after: %.0f %% of that rate (%.0f to %.0f %%)", l.Partitions, r.Median.PerSecond, other.Partitions,
		beside.Median.PerSecond, 100-Median(less), 100-slices.Max(less), 100-slices.Min(less)))
	return r, nil
}
