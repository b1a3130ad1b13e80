package contract

import (
	"slices"
	"time"
)

// The code in progress*.go checks that one subscription's work gets done. It compares the messages in the log with the
// calls of the handlers, and never asks the coordinator what is deliverable. It knows no client library.
//
// A message is startable if order, backoff and a pause allow a handler to start it. While the cluster is healthy:
//
//   - A startable message does not wait maxWait beside a member with an idle handler that may take it. A busy
//     member's buffer is no excuse.
//   - A member is not idle for maxWait while there are startable messages, even if each of them waits only briefly.
//   - No handler starts later than maxPauseDelay after a pause.
//   - A bad message fails only a few batches, and takes no good message to the dead letters.
//   - With a circuit breaker, an outage or a broken member dead-letters at most ten messages that are not proven bad.
//     An open breaker gives a member one retry a second, and a broken member's partitions move.
//
// Judge compares a diagnosis with the same state: work that has stopped or is being lost is an alarm, a healthy
// subscription has none, and a message that is blamed is the cause.
//
// The caller must:
//
//  1. Report each message with Publish, before a member can receive it, and its end with giveUp or deadLetter.
//  2. Report what each member receives, drops, starts and ends.
//  3. Report pauses, outages and failures of the cluster.
//  4. Call Check about once a second.
//  5. Keep the backlog below the subscription's limits. The monitor models only the limit "isolation".
//
// This file has the four exceptions that DESIGN.md states:
//
//	recovery      progressMonitor.unhealthyUntil
//	ownership     mayTake
//	prefetching   isKept, batchAllowance and mayTake
//	open breaker  mayBePaced

// mayTake reports whether an idle handler of a member may take a startable message.
func (m *progressMonitor) mayTake(w *progressMember, msg *progressMessage) bool {
	if m.isOrdered() {
		owner := m.cfg.Owner(msg.Partition)
		isOwned := slices.ContainsFunc(m.members, func(other *progressMember) bool { return other.ID == owner })
		return owner == w.ID || !isOwned
	}
	// After a crash, a last attempt goes to a member that holds nothing, and that member gets nothing else meanwhile.
	// This is the limit "isolation".
	if m.crashedUntil > 0 && m.cfg.Settings.MaxAttempts > 0 && len(w.calls) > 0 {
		return false
	}
	// With key order, a batch consumer runs one call per partition.
	if w.MaxBatch > 0 && m.cfg.Settings.KeyOrdered {
		return !slices.ContainsFunc(w.calls, func(c *progressCall) bool {
			return slices.ContainsFunc(c.messages,
				func(running *progressMessage) bool { return running.Partition == msg.Partition })
		})
	}
	return true
}

// mayBePaced reports whether a message is a retry for which a member's breaker may be open. That needs ten dead letters
// since the member has received a message with which it then succeeded.
func (m *progressMonitor) mayBePaced(w *progressMember, msg *progressMessage) bool {
	// A response to a member that has crashed never arrives, but its messages were leased.
	mayHaveBeenLeased := msg.publishedAt < m.crashedUntil
	isRetry := msg.failures > 0 || msg.WasReturned || mayHaveBeenLeased
	return isRetry && m.hasBreaker() && countBetween(m.givenUp, w.succeededFrom, forever) >= maxUnproven
}

// batchAllowance returns the time for which a batch consumer may hold a message for its next batch.
func batchAllowance(msg *progressMessage) time.Duration {
	if msg.holder == nil || msg.holder.MaxBatch == 0 {
		return 0
	}
	return 2 * msg.holder.longestCall
}

// isKept reports whether a member that gives nothing back has the message or its key.
func (m *progressMessage) isKept() bool {
	if m.holder != nil && m.holder.keeps {
		return true
	}
	return m.order != nil && slices.ContainsFunc(m.order.buffered, func(b buffered) bool { return b.member.keeps })
}
