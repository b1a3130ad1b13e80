package replica

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/internal/audit"
)

// Audit checks the accounting and the size of the in-memory log.
func (r *Replica) Audit(a *audit.Report) {
	log := r.log.entries
	a.Require("entries above the applied index stay in memory", r.log.first <= r.applied+1)
	applied := min(int(r.applied+1-r.log.first), len(log))
	appliedBytes := audit.Sum(log[:applied], entrySize)
	a.Equal("bytes of applied entries", r.log.kept, appliedBytes)
	a.Equal("bytes of the in-memory log", r.log.bytes, appliedBytes+audit.Sum(log[applied:], entrySize))
	a.AtMost("bytes of applied entries", appliedBytes, r.cfg.WindowBytes)
	isNew := r.claimedFor == claimInputs{}
	a.Require("a replica's claims are recorded", isNew || slices.Equal(r.claims, r.presentClaims()))
	a.Pending("proposals", len(r.proposals))
	a.Pending("read barriers", len(r.reads.running)+len(r.reads.waiting))
	if r.leading {
		a.Pending("uncommitted bytes", r.uncommitted)
	}
}
