package meta

import (
	"cmp"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Tiering is read by tier.SettingsOf.
func (s *state) Tiering() model.Tiering { return s.tiering }

func (s *state) enableTiering(r *call.EnableTiering) {
	s.tiering.FirstTopic = cmp.Or(s.tiering.FirstTopic, s.nextTopic)
	s.tiering.Marked = s.tiering.Marked || r.Marked
}

// NextGroup returns the id of the next partition. Lower ids are never assigned again.
func (m *Machine) NextGroup() model.GroupID { return m.state.nextGroup }

// BackupState returns the catalog's manifest, or nil if the cluster never had a topic. It is a
// snapshot without producer names.
func (m *Machine) BackupState() []byte {
	if m.state.nextTopic == 1 {
		return nil
	}
	s := *m.state
	s.policy = auth.Policy{} // a restore must not bring back revoked access
	// These tell a recovery whether a survivor's policy is current.
	s.policy.Version = m.state.policy.Version
	s.policy.Suspended = m.state.policy.Suspended
	s.subscriptions = withoutPushCredentials(s.subscriptions)
	// No restore imports the report, so its place carries what DescribeSource returns.
	_, ancestors := s.origin.Report.Notes()
	s.origin.Report = call.RestoreStatus{Done: true}
	for _, cluster := range ancestors {
		s.origin.Report.AddAncestor(cluster)
	}
	if last := s.lastProducer(); last > 0 {
		s.producers = withoutNames(last)
	}
	return s.encode()
}
