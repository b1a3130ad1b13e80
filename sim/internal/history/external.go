package history

import (
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

func decodeSimulated(v batch.View) ([]batch.Message, error) { return v.Messages(world.Decompress) }

func (r *Recorder) decode(v batch.View) ([]batch.Message, error) {
	if r.external != nil {
		return r.external(v)
	}
	return decodeSimulated(v)
}

// NewExternal returns a recorder for a cluster outside the simulator. Its World never runs. It
// only states that all clocks agree and that topics may grow. The caller keeps the time with SetTime.
func NewExternal(decode func(batch.View) ([]batch.Message, error)) *Recorder {
	w := new(world.World)
	w.Opts.Operator.Partitions = time.Second // any rate but 0
	return &Recorder{World: w, external: decode}
}

// SetTime sets the clock of a recorder from NewExternal.
func (r *Recorder) SetTime(now time.Duration) { r.World.Loop.Now = now }
