package world

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// defaultAuditEvery keeps audits cheap. A wrong counter or index stays wrong, so sampling finds it.
const defaultAuditEvery = 256

// sampleAudit audits the node of every AuditEvery-th step.
func (v *Invariants) sampleAudit(n *Node) {
	if v.steps++; v.steps >= cmp.Or(v.AuditEvery, defaultAuditEvery) {
		v.steps = 0
		n.audit()
	}
}

// audit checks the node's data structures, and returns the kinds of work in progress.
func (n *Node) audit() []string {
	if !n.Up || n.Harm.stopping {
		return nil
	}
	n.checkCatalogRecords()
	report := n.Host.Shard().Audit()
	report.Pending("segment writes", int(n.Host.Queued()))
	if report.Inconsistent != "" {
		n.World.Violate("state is consistent", "%s: %s", n.ID, report.Inconsistent)
	}
	if report.Exceeded != "" {
		n.World.Violate("limits hold", "%s: %s", n.ID, report.Exceeded)
	}
	return report.InProgress
}

// LeftoverWork returns a function to poll once the clients have stopped. It returns "" when each
// kind of work has been absent at least once, so periodic background work does not count.
func (n *Node) LeftoverWork() func() string {
	left := slices.Compact(slices.Sorted(slices.Values(n.audit())))
	return func() string {
		current := n.audit()
		left = slices.DeleteFunc(left, func(kind string) bool { return !slices.Contains(current, kind) })
		if len(left) == 0 {
			return ""
		}
		return fmt.Sprintf("leftover work: %s has %s", n.ID, strings.Join(left, ", "))
	}
}
