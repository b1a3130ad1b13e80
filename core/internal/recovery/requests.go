package recovery

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file has the ways in which a request arrives. A node runs one operation at a time.

const (
	// maxCallers bounds the callers of one operation.
	maxCallers = 16
	// planLifetime is how long a confirmation is compared with the last plan.
	planLifetime = 24 * time.Hour
	// startupPause is the time between two attempts at a request from the node's start.
	startupPause = time.Second
)

// caller waits for an operation.
type caller struct {
	node      model.NodeID // that has passed the request on; empty for a client
	isWaiting func() bool
	reply     func(*call.RecoveryPlan, *model.Error)
}

// Recover serves a client's RecoverCluster, and calls reply at most once. Without lost nodes, it needs the metadata
// leader. A recovery does not start once isWaiting returns false.
func (s *Service) Recover(req *call.RecoverCluster, isWaiting func() bool,
	reply func(*call.RecoveryStatus, *model.Error)) {
	if len(req.Lost) == 0 && !req.Confirm {
		reply(s.recorded(), nil)
		return
	}
	replyStatus := func(plan *call.RecoveryPlan, err *model.Error) {
		if err != nil && err.Code == model.FailedPrecondition {
			err = refused("%s", err.Message) // a client would take the delay of blocked for advice to wait
		}
		if err != nil {
			reply(nil, err)
			return
		}
		reply(&plan.Status, nil)
	}
	s.serve(&call.LeadRecovery{Request: *req}, caller{isWaiting: isWaiting, reply: replyStatus})
}

// Lead serves another node's LeadRecovery, which that node repeats while it waits. It calls reply at most once.
func (s *Service) Lead(from model.NodeID, req *call.LeadRecovery, reply func(*call.RecoveryPlan, *model.Error)) {
	until := s.host.Now().Add(3 * repeatDelegationAfter)
	s.serve(req, caller{node: from, isWaiting: func() bool { return s.host.Now() < until }, reply: reply})
}

func (s *Service) serve(req *call.LeadRecovery, c caller) {
	if err := checkList(req.Request.Lost); err != nil {
		c.reply(nil, err)
		return
	}
	if s.operation == nil {
		s.operation = &operation{service: s, request: *req}
		if req.Request.Confirm {
			s.operation.request.Shown = s.lastShown(req.Shown)
		}
		s.pollNow()
	}
	o := s.operation
	o.callers = slices.DeleteFunc(o.callers, func(earlier caller) bool { return !earlier.isWaiting() })
	earlier := slices.IndexFunc(o.callers, func(earlier caller) bool { return earlier.node == c.node })
	if o.serves(req) && c.node != "" && earlier >= 0 {
		o.callers[earlier] = c
		return
	}
	// After a change of the leader, two nodes could otherwise wait for each other.
	mayBeCycle := c.node != "" && o.stage == delegated
	if !o.serves(req) || mayBeCycle || len(o.callers) == maxCallers {
		c.reply(nil, model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, askAgainAfter,
			"another recovery is being planned; try again"))
		return
	}
	o.callers = append(o.callers, c)
}

func (o *operation) hasCaller() bool {
	return slices.ContainsFunc(o.callers, func(c caller) bool { return c.isWaiting() })
}

func (o *operation) serves(req *call.LeadRecovery) bool {
	own, other := &o.request.Request, &req.Request
	return slices.Equal(own.Lost, other.Lost) && own.Confirm == other.Confirm && own.WithoutStore == other.WithoutStore &&
		o.request.MetadataOnly == req.MetadataOnly
}

func checkList(lost []model.NodeID) *model.Error {
	if len(lost) == 0 {
		return model.Invalid("lost_nodes", "must name at least one node")
	}
	sorted := slices.Sorted(slices.Values(lost))
	for i := 1; i < len(sorted); i++ {
		if sorted[i] == sorted[i-1] {
			return model.Invalid("lost_nodes", "has node %.200q twice", sorted[i])
		}
	}
	return nil
}

// lastShown returns the newer of this node's last plan and another's, or nil.
func (s *Service) lastShown(other *call.RecoveryPlan) *call.RecoveryPlan {
	if s.shown != nil && time.Duration(s.host.Wall()-s.shown.Time) > planLifetime {
		s.shown = nil
	}
	if other == nil || (s.shown != nil && s.shown.Time > other.Time) {
		return s.shown
	}
	return other
}

// recorded returns the status without a plan.
func (s *Service) recorded() *call.RecoveryStatus {
	catalog := s.host.Catalog()
	status := &call.RecoveryStatus{AccessSuspended: call.PolicyOf(catalog).Suspended}
	for _, loss := range StateOf(catalog).Losses {
		loss.Pending = isPending(catalog, &loss)
		status.Recorded = append(status.Recorded, loss)
	}
	return status
}

// startupRequest is what tapedeck node recover has left in the data directory.
type startupRequest struct {
	lost    []model.NodeID
	retryAt model.Mono // Never during an attempt
}

// TakeOverMetadata recovers the metadata alone, with the checks of any other recovery. It waits for other survivors
// and for the object store, and logs the outcome.
func (s *Service) TakeOverMetadata(lost []model.NodeID) {
	s.host.Warn(fmt.Sprintf("recovering the metadata without nodes %v, unless one of them shows a sign of life "+
		"within %v", lost, Silence))
	s.startup = &startupRequest{lost: lost, retryAt: s.host.Now()}
	s.pollSoon()
}

func (s *Service) advanceStartup() {
	r := s.startup
	if r == nil || s.host.Now() < r.retryAt {
		return
	}
	r.retryAt = model.Never
	req := &call.LeadRecovery{Request: call.RecoverCluster{Lost: r.lost, Confirm: true}, MetadataOnly: true}
	reply := func(_ *call.RecoveryPlan, err *model.Error) {
		switch {
		case err == nil:
			s.startup = nil
			s.host.Warn("the metadata is recovered; now run tapedeck cluster recover for the partitions")
		case err.RetryAfter > 0:
			r.retryAt = s.host.Now().Add(startupPause)
			s.warnOfWait("the recovery of the metadata waits: " + err.Message)
		default:
			s.startup = nil
			s.host.Warn("not recovering the metadata: " + err.Message)
		}
	}
	s.serve(req, caller{isWaiting: func() bool { return true }, reply: reply})
}
