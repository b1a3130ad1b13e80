package recovery

import (
	"cmp"
	"fmt"

	"github.com/tapedeck/tapedeck/core/internal/backup"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// manifest is a group's newest backup, which can be ahead of its survivor.
type manifest struct {
	task    tier.Task
	loaded  bool
	index   uint64
	written model.Wall
	data    []byte
}

// load reports whether the manifest is loaded, or the cluster has no backup. It waits for a store that is down,
// because the first backup of the new history would replace the manifest.
func (m *manifest) load(s *Service, g model.GroupID, name string) bool {
	if m.loaded || !tier.SettingsOf(s.host.Catalog()).Marked {
		return true
	}
	store, problem := s.host.Store(), tier.ErrNotConfigured
	if store != nil {
		problem = cmp.Or(store.Problem(), m.task.Err)
	}
	if problem != nil {
		s.warnOfWait(fmt.Sprintf("the recovery of %s waits for the object store: %v", name, problem))
	}
	if store == nil || !m.task.Due(store) {
		return false
	}
	m.task.Running = true
	backup.LoadNewest(store, g, func(index uint64, written model.Wall, data []byte, err error) {
		m.task.Finish(store, g, err)
		if err == nil {
			m.loaded = true
			m.index, m.written, m.data = index, written, data
		}
	})
	return false
}
