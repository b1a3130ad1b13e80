package subscription

import "time"

// This file has the durations of the leader's policy, each with its reason. Those of the diagnosis are in
// core/call/thresholds.go, and users set the others.

// When to try again.
const (
	// commitTime is about what an entry needs to be applied. It follows a proposal that raft has dropped, a catalog that
	// is behind, and a stream that has ended.
	commitTime = 20 * time.Millisecond
	// fullRetry follows a limit that other requests will soon make room under.
	fullRetry = 100 * time.Millisecond
	// refusedRetry follows a refusal that can last: by a group without a leader, or because another process uses the
	// member's name. Nothing is dropped meanwhile.
	refusedRetry = 500 * time.Millisecond
)

// The circuit breaker.
const (
	// retryInterval spares a failed dependency, and still notices its recovery soon.
	retryInterval = time.Second
	// exclusionTime is how long a failing member gets no partitions. Each return costs two handovers.
	exclusionTime = 30 * time.Second
)

// Pulls that wait.
const (
	// maxLinger bounds one wait. The gateway then asks again, which renews the session.
	maxLinger = time.Second
	// maxWatch bounds the wait of a WatchGrant, so that one whose gateway has gone does not stay.
	maxWatch = time.Minute
	// minWaitLimit keeps a share consumer from polling faster than its acks can take effect.
	minWaitLimit = 5 * time.Millisecond
	// reservationTimeout bounds how long a pull that failed, or that reads slowly, delays others.
	reservationTimeout = 250 * time.Millisecond
	// rangePause follows reserved ranges that were not read. Their partition may be unavailable, and a grant of all
	// partitions lets pulls go around it.
	rangePause = time.Second
	// latePerFailure delays redeliveries a little. Thousands of failed messages end their delays at as many moments, and
	// each summary of the backlog visits them all.
	latePerFailure = 10 * time.Microsecond
)

// Key order.
const (
	// slowLease is the age of a member's oldest lease from which its pulls look ahead. For faster members, tracking a
	// full window would cost more than other keys would gain.
	slowLease = 500 * time.Millisecond
	// A member is waiting once its pulls have got nothing for minStarvation, and for waitMemory afterwards. It gets a
	// key in the meantime, but needs several to stay busy.
	minStarvation = 100 * time.Millisecond
	waitMemory    = 2 * time.Second
	// maxStarvation is how long a member's own pulls may get nothing before it is refilled after all. It may collect
	// many messages before it acks any.
	maxStarvation = 3 * time.Second
	// fullMemory is how long a member counts as busy after a pull that got all it asked for.
	fullMemory = time.Second
	// surplusLifetime bounds how long a backlog is reused, because all of these change with time.
	surplusLifetime = 250 * time.Millisecond
)

// Pub/Sub streams.
const (
	// streamDeadline is the ack deadline with which most of Google's libraries open a stream. It bounds every wait for a
	// client that does nothing, because nothing else shows that it has gone.
	streamDeadline = time.Minute
	// shortLease is the shortest extension that Google's libraries ask for. A client that cannot reach a node for that
	// long would lose the messages that it has read, too.
	shortLease = 10 * time.Second
	// minObservation is the least time in which a new client can show that it extends its leases.
	minObservation = 2 * time.Second
	// windowTime is how long a client needs to read its send window.
	windowTime = time.Second
	// A client that answers within promptAnswer has not been limited by its link: Google's libraries collect their
	// extensions for 100 ms.
	promptAnswer = 250 * time.Millisecond
	// maxUnreadAge closes the window of a client that is frozen, full or stopping, so that others get the new messages.
	maxUnreadAge = 3 * time.Second
)

// Share consumers.
const (
	// quickTime is the age up to which settled messages earn credit. The credit halves in the same time.
	quickTime = time.Second
	// signLifetime is how long a member stays busy after the last sign that it has its messages. It outlasts the
	// fetches that were waiting at the delivery. A client that does not prefetch sends no others until it has finished.
	signLifetime = 1500 * time.Millisecond
	// headStart is how long a member's other pulls wait for one that has lost a race.
	headStart = 20 * time.Millisecond
)

// expiryMargin is how late an unused subscription may expire. A new leader leaves it to consumers that could not reach
// the cluster, and looks that often because the wall clock may have moved.
const expiryMargin = time.Minute

// What the status reports.
const (
	// limitGrace is how long a partition must be without a delivery before a limit is reported, unless a pull got an
	// empty response. Busy consumers reach limits briefly all the time.
	limitGrace = time.Second
	// waitsAfter is how long a topic may take for a dead letter before it is called waiting: longer than an election.
	waitsAfter = 10 * time.Second
	// slowReadShownFor is how long the status shows a slow read after another one could have ended.
	slowReadShownFor = time.Minute
)
