package subscription

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/kafka/consumergroup"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Recover makes a copy of a survivor's machine the start of a new history. manifest is a backup that is newer than
// the machine, or nil. recoveries is at least the number of recoveries so far, including any that the machine has
// missed.
func Recover(m *Machine, h group.Host, manifest []byte, recoveries uint64) error {
	var saved call.CoordinatorBackup
	if manifest != nil {
		if err := wire.Decode(manifest, &saved); err != nil {
			return fmt.Errorf("decode the manifest: %w", err)
		}
	}
	var known []*state.InitCommand
	for _, def := range h.Catalog().Subscriptions() {
		if def.Coordinator == m.config.Group {
			known = append(known, initFrom(h, def))
		}
	}
	m.state.Recover(h.Wall(), known, saved.Cursors, recoveries)
	consumergroup.Recover(m.groups, saved.Groups, h.Wall(), h.Catalog().Version())
	return nil
}

// LogTime returns the time of a coordinator's last change, or 0.
func LogTime(m *Machine) model.Wall {
	return max(m.state.Clock().Time, consumergroup.LogTime(m.groups))
}
