package recovery

import (
	"fmt"
	"maps"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/core/subscription"
)

const (
	// maxTakeovers bounds the groups in progress on a node, and so the length of a step.
	maxTakeovers = 256
	retryAfter   = time.Second
)

// takeover is the work on one group whose survivor is here.
type takeover struct {
	change   uint64 // of its loss
	manifest manifest
	reported bool // the last attempt ended with a report
	retryAt  model.Mono
}

// advanceTakeovers continues the pending losses of this node, and reports whether there are any.
func (s *Service) advanceTakeovers() bool {
	catalog := s.host.Catalog()
	state := StateOf(catalog)
	active := map[model.GroupID]bool{}
	var reports []call.Loss
	for i := 0; i < len(state.Losses) && len(active) < maxTakeovers; i++ {
		loss := &state.Losses[i]
		if loss.Survivor != s.host.Self() || !isPending(catalog, loss) {
			continue
		}
		r := s.host.Replica(loss.Group)
		exists := r != nil && r.Raft().Self() == loss.Replica
		if exists && r.Raft().View().LastTerm >= loss.Term {
			continue
		}
		active[loss.Group] = true
		if !exists {
			continue // an earlier replica of the group is still being deleted
		}
		if t := s.takeovers[loss.Group]; t == nil || t.change != loss.Change {
			s.takeovers[loss.Group] = &takeover{change: loss.Change}
		}
		if report := s.takeovers[loss.Group].advance(s, r, loss, state.Round); report != nil {
			reports = append(reports, *report)
		}
	}
	maps.DeleteFunc(s.takeovers, func(g model.GroupID, _ *takeover) bool { return !active[g] })
	if len(reports) > 0 {
		s.host.Propose(&call.ReportSurvivors{Losses: reports}, func(call.Response, *model.Error) {})
	}
	return len(active) > 0
}

// advance installs the new state once the catalog describes it. Until then it returns that description.
func (t *takeover) advance(s *Service, r Replica, loss *call.Loss, round uint64) (report *call.Loss) {
	now := s.host.Now()
	reportArrived := t.reported && loss.Reported
	if _, hasLeader := r.Raft().LeaderNode(); hasLeader || r.Busy() || (now < t.retryAt && !reportArrived) {
		return nil
	}
	if _, copying := r.Files(); copying {
		s.warnOfWait(fmt.Sprintf("the recovery of %s waits for a restart of this node, "+
			"which discards an unfinished copy", loss.Name))
		return nil
	}
	if !loss.WithoutStore && !t.manifest.await(s, loss) {
		return nil
	}
	t.retryAt, t.reported = now.Add(retryAfter), false

	outcome := *loss
	next, err := t.build(r, &outcome, round)
	if err != nil {
		s.warnOfWait(fmt.Sprintf("cannot recover %s: %v", loss.Name, err))
		return nil
	}
	if !loss.Reported || outcome.End != loss.End || outcome.ResumeAt != loss.ResumeAt {
		t.reported = !loss.Reported
		return &outcome
	}
	s.host.Warn(fmt.Sprintf("%s continues from this node alone, and may have lost changes; "+
		"see tapedeck cluster recover", loss.Name))
	next.install(loss.Term, nil)
	return nil
}

// build returns the new state, and describes it in the loss.
func (t *takeover) build(r Replica, loss *call.Loss, round uint64) (*history, error) {
	next, err := replay(r, &t.manifest)
	if err != nil {
		return nil, err
	}
	switch m := next.machine.(type) {
	case *partition.Machine:
		own := describe(r)
		describeOffsets(loss, &own, &t.manifest)
		emptiedAt, _ := r.Files()
		loss.End, err = partition.Recover(m, next, partition.Recovery{Manifest: t.manifest.data,
			IsNewer: next.backupIsNewer, Issued: loss.Issued, EmptiedAt: emptiedAt, Committed: own.Committed})
		loss.ResumeAt, loss.LastTime = m.Next(), m.LastAppendTime()
	case *subscription.Machine:
		loss.LastTime = subscription.LogTime(m)
		var newer []byte
		if next.backupIsNewer {
			newer = t.manifest.data
			loss.LastTime = t.manifest.written
		}
		err = subscription.Recover(m, next, newer, round)
	}
	return next, err
}
