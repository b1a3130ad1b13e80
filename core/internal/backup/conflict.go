package backup

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

const (
	// clockTolerance is how far the clocks of a source's nodes may differ without causing a warning.
	clockTolerance = 5 * time.Second
	// maxCompared is how many earlier manifests are compared with a group's last one.
	maxCompared = 8
)

func clearlyBefore(a, b model.Wall) bool { return a < b-model.Wall(clockTolerance) }

// findConflict looks for a manifest that was written after the loaded one although it sorts before
// it. That remains of a cluster whose directories were set back, until its leader supersedes the other.
func findConflict(s *tier.Service, g model.GroupID, older []model.ObjectInfo, last loaded, done func(loaded, error)) {
	var latest loaded
	var steps []step
	for _, o := range older[max(0, len(older)-maxCompared):] {
		if index, _, _, ok := tier.ParseName(o.Key); !ok || index == 0 { // index 0 is written by a restore
			continue
		}
		steps = append(steps, func(done func(error)) {
			getManifest(s, o, func(data []byte, err error) {
				var m manifest
				if err == nil && wire.Decode(data, &m) == nil && m.written > max(last.written, latest.written) {
					latest.manifest, latest.key = m, o.Key
				}
				if errors.Is(err, tier.ErrLost) {
					err = nil
				}
				done(err)
			})
		})
	}
	sequence(steps, func(err error) {
		const conflict = "manifests conflict, as after the data directories were set back to a copy: used %s; " +
			"to use %s instead, remove the first and restore into a new cluster"
		switch {
		case latest.key == "":
		case g >= model.FirstPartitionGroup && diverges(latest.data, last.data):
			last.warn(fmt.Sprintf(conflict, latest.key, last.key))
			last.manifest, last.key = latest.manifest, latest.key
		case clearlyBefore(last.written, latest.written) && !slices.Equal(latest.data, last.data):
			last.warn(fmt.Sprintf(conflict, last.key, "the later "+latest.key))
		}
		done(last, err)
	})
}

// diverges reports whether the second manifest of a partition cannot be a later state of the first.
func diverges(first, second []byte) bool {
	var a, b tier.Backup
	if wire.Decode(first, &a) != nil || second != nil && wire.Decode(second, &b) != nil {
		return false
	}
	for i, j := 0, 0; i < len(a.Log.Refs) && j < len(b.Log.Refs); {
		x, y := a.Log.Refs[i], b.Log.Refs[j]
		if x.Level == 0 && y.Level == 0 && x.Base < y.End && y.Base < x.End && x != y {
			return true
		}
		if x.End < y.End {
			i++
		} else {
			j++
		}
	}
	return a.End > b.End
}
