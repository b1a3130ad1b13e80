package world

import (
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
)

func decodeSimulated(v batch.View) ([]batch.Message, error) { return v.Messages(Decompress) }

func (r *Recorder) decode(v batch.View) ([]batch.Message, error) {
	if r.external != nil {
		return r.external(v)
	}
	return decodeSimulated(v)
}

// NewExternalRecorder returns a recorder for a cluster outside the simulator. Its World never runs. It
// only states that all clocks agree and that topics may grow. The caller keeps the time with SetTime.
func NewExternalRecorder(decode func(batch.View) ([]batch.Message, error)) *Recorder {
	w := new(World)
	w.Opts.Operator.Partitions = time.Second // any rate but 0
	return &Recorder{World: w, external: decode}
}

// SetTime sets the clock of a recorder from NewExternal.
func (r *Recorder) SetTime(now time.Duration) { r.World.Loop.Now = now }
