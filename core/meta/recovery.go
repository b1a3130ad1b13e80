package meta

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file has the catalog's part in the recovery of a lost quorum; see core/internal/recovery.

// Recovery is read by recovery.StateOf.
func (s *state) Recovery() call.RecoveryState { return s.recovery }

// declareLost also marks the nodes as failed, so that repair does not wait for them.
func (s *state) declareLost(disks []model.DiskID) {
	s.recovery.Version = s.version
	for _, disk := range disks {
		if slices.Contains(s.recovery.LostDisks, disk) {
			continue
		}
		s.recovery.LostDisks = append(slices.Clip(s.recovery.LostDisks), disk)
		s.recovery.Round++
	}
	for _, old := range s.nodes {
		if slices.Contains(disks, old.Disk) {
			n := *old
			n.Health = model.NodeFailed
			s.putNode(&n)
		}
	}
}

func (s *state) chooseSurvivors(r *call.ChooseSurvivors) *model.Error {
	if r.Round != s.recovery.Round {
		return throttled("another recovery has started since this one was planned")
	}
	s.recovery.Round++
	var started []call.Loss
	for _, loss := range r.Losses {
		if s.reduceGroup(&loss) {
			started = append(started, loss)
		}
	}
	s.addLosses(started)
	return nil
}

// reduceGroup leaves a group with only its survivor, and completes the loss. It returns false if the group or the
// survivor has gone since the plan.
func (s *state) reduceGroup(loss *call.Loss) bool {
	old, exists := s.Group(loss.Group)
	node, isMember := s.node(loss.Survivor)
	if !exists || !isMember || old.Kind == model.GroupMeta {
		return false
	}
	survivor, named := old.Member(loss.Replica)
	if loss.Empty {
		survivor = model.Replica{ID: s.nextReplica, Node: node.ID, Disk: node.Disk, Joined: true}
		s.nextReplica++
		loss.Issued = s.recovery.ResumedAt
	} else if !named {
		return false
	}
	survivor.Learner = false
	g := *old
	g.Replicas = []model.Replica{survivor}
	// A change that adds and removes nothing keeps other changes away. The first leader ends it like any other.
	g.Change = model.Change{ID: s.nextChange}
	s.nextChange++
	s.putGroup(&g)
	loss.Replica = survivor.ID
	loss.Change = g.Change.ID
	loss.Started = s.clock
	return true
}

func (s *state) addLosses(losses []call.Loss) {
	s.recovery.Losses = slices.Concat(s.recovery.Losses, losses)
	slices.SortStableFunc(s.recovery.Losses, compareLosses)
}

func compareLosses(a, b call.Loss) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Change, b.Change))
}

func (s *state) reportSurvivors(r *call.ReportSurvivors) {
	losses := slices.Clone(s.recovery.Losses)
	for _, reported := range r.Losses {
		i, found := slices.BinarySearchFunc(losses, reported, compareLosses)
		if !found || !s.isPending(losses[i]) {
			continue
		}
		loss := &losses[i]
		loss.Committed, loss.End, loss.ResumeAt = reported.Committed, reported.End, reported.ResumeAt
		loss.LastTime = reported.LastTime
		loss.Reported = true
		s.recovery.ResumedAt = max(s.recovery.ResumedAt, loss.ResumeAt)
	}
	s.recovery.Losses = losses
}

func (s *state) isPending(loss call.Loss) bool {
	g, exists := s.Group(loss.Group)
	return exists && g.Change.ID == loss.Change
}

func (s *state) clearLosses() {
	var open []call.Loss
	for _, loss := range s.recovery.Losses {
		awaitsConfirmation := s.policy.Suspended && loss.Name == call.AccessLoss
		if s.isPending(loss) || awaitsConfirmation {
			open = append(open, loss)
		}
	}
	s.recovery.Losses = open
}

func (s *state) confirmAccess() {
	if s.policy.Suspended {
		s.policy.Suspended = false
		s.policy.Version = s.version
	}
}
