package recovery

import (
	"cmp"
	"fmt"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/backup"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// maxLoadAttempts is how often a plan tries to read a manifest from a store that is otherwise available.
const maxLoadAttempts = 3

// manifest is a group's newest backup, which can be ahead of its survivor. The zero value stands for none.
type manifest struct {
	task     tier.Task
	failures int
	loaded   bool

	index   uint64
	written model.Wall
	data    []byte
	// A partition's backup has the offsets [start, end). lastAppend is 0 if it has no message.
	start, end model.Offset
	lastAppend model.Wall
}

// hasBackup reports whether the cluster may have one. A survivor's catalog can be older than the cluster's store.
func (s *Service) hasBackup() bool {
	store := s.host.Store()
	seesStore := store != nil && (store.Ready() || store.Problem() != nil)
	return seesStore || tier.SettingsOf(s.host.Catalog()).Marked
}

// storeProblem returns why this node cannot read the backup, or nil.
func (s *Service) storeProblem() error {
	if store := s.host.Store(); store != nil {
		return store.Problem()
	}
	return tier.ErrNotConfigured
}

// load starts to read the manifest unless that is in progress, and reports whether it is loaded.
func (m *manifest) load(s *Service, g model.GroupID) bool {
	if m.loaded || !s.hasBackup() {
		return true
	}
	store := s.host.Store()
	if store == nil || !m.task.Due(store) {
		return false
	}
	m.task.Running = true
	backup.LoadNewest(store, g, func(index uint64, written model.Wall, data []byte, err error) {
		if err == nil && g >= model.FirstPartitionGroup && data != nil {
			err = m.describePartition(data)
		}
		m.task.Finish(store, g, err)
		s.pollNow()
		if err != nil {
			m.failures++
			return
		}
		m.loaded = true
		m.index = index
		m.written = written
		m.data = data
	})
	return false
}

func (m *manifest) describePartition(data []byte) error {
	var saved tier.Backup
	if err := wire.Decode(data, &saved); err != nil {
		return fmt.Errorf("decode the manifest: %w", err)
	}
	m.start, m.end = saved.End, saved.End
	if refs := saved.Log.Refs; len(refs) > 0 {
		m.start = saved.Log.Start
		m.lastAppend = refs[len(refs)-1].LastTime
	}
	return nil
}

// try is load for a plan, which gives up. It returns true with an error then.
func (m *manifest) try(s *Service, g model.GroupID) (done bool, _ error) {
	if m.loaded || !s.hasBackup() {
		return true, nil
	}
	if err := s.storeProblem(); err != nil {
		return true, err
	}
	if m.failures >= maxLoadAttempts {
		return true, m.task.Err
	}
	return m.load(s, g), nil
}

// await is load for a recovery that has started. It waits for a store that is down, because the first backup of the
// new history would replace the manifest.
func (m *manifest) await(s *Service, loss *call.Loss) bool {
	if m.load(s, loss.Group) {
		return true
	}
	if problem := cmp.Or(s.storeProblem(), m.task.Err); problem != nil {
		s.warnOfWait(fmt.Sprintf("the recovery of %s waits for the object store: %v; if the store is lost too, "+
			"repeat tapedeck cluster recover with --without-object-store", loss.Name, problem))
	}
	return false
}
