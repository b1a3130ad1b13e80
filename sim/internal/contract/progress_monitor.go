package contract

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// The times of the guarantee.
const (
	maxWait       = 15 * time.Second
	maxPauseDelay = 5 * time.Second
)

// The names of the invariants.
const (
	messageWaits    = "no message waits beside an idle handler"
	memberIdles     = "no member idles while work waits"
	pauseStopsCalls = "a pause stops the handlers"
	batchesShrink   = "a bad message fails few batches"
	goodSurvives    = "a good message is not dead-lettered"
	outageContained = "the breaker contains an outage"
	brokenContained = "the breaker contains a broken member"
)

// progressConfig connects a monitor to a simulation.
type progressConfig struct {
	// Settings are the subscription's, with the defaults filled in.
	Settings model.SubscriptionSettings
	Now      func() time.Duration
	// Owner returns the member that owns a partition in ordered mode, or "".
	Owner   func(model.Partition) model.MemberID
	Violate func(invariant, format string, args ...any)
}

// progressMonitor holds the true state of a subscription.
type progressMonitor struct {
	cfg     progressConfig
	logs    []partitionLog
	members []*progressMember
	orders  map[orderName]*order
	calls   []*progressCall // also those of members that have left
	history progressHistory

	healthyFrom  time.Duration
	pause        interval // from its confirmation to its earliest end
	outage       progressOutage
	crashedUntil time.Duration // the latest end of a crashed member's session; 0: none has crashed
	// hasOtherTrouble says that more has gone wrong than a broken member, which may then be the best one left.
	hasOtherTrouble bool
	successes       []success
	givenUp         []time.Duration // when each dead letter was seen, except the skipped ones
	brokenLetters   int             // good messages that have last failed at a broken member

	checkedAt time.Duration
	checks    int
	// Coverage says how much work waited.
	Coverage progressCoverage
}

// progressCoverage counts the calls of Check on a healthy cluster, outside pauses.
type progressCoverage struct {
	// Backlog counts those that found a good message without a call. It may have waited for its partition or key.
	Backlog int
	// Startable counts those that found a message with a deadline.
	Startable int
}

// interval is [from, to).
type interval struct{ from, to time.Duration }

func (i interval) contains(t time.Duration) bool { return i.from <= t && t < i.to }

type partitionLog struct {
	messages     []*progressMessage // by offset
	settledBelow model.Offset       // a lower bound
}

type orderName struct {
	partition model.Partition
	key       string
}

// order is a partition or a key whose messages are handled one call at a time.
type order struct {
	running int // messages
	seenAt  int // the last check that has passed its first unsettled message
	// buffered has its messages at foreign members, which handle them even after an earlier one has failed.
	buffered []buffered
}

type buffered struct {
	member  *progressMember
	message *progressMessage
}

// progressMessage is a message in the log.
type progressMessage struct {
	call.PartitionOffset
	// IsBad says that every call with this message fails.
	IsBad bool
	// WasReturned says that a foreign member may have used an attempt of it without a call.
	WasReturned bool

	order           *order // nil: it needs none
	publishedAt     time.Duration
	isHandled       bool // by its latest call
	isGivenUp       bool // dead-lettered or skipped
	running         int  // calls
	holder          *progressMember
	receivedAt      time.Duration
	longCallEndedAt time.Duration // as in history

	failures    int
	crashes     int // of members that held it, each of which may have used an attempt
	lastFailure failure
	// evidence is its first failure since an outage has opened the breaker.
	evidence       failure
	brokenFailures int // in a row
	// failedBatches counts the calls of several messages that it has failed at batchMember.
	failedBatches int
	batchMember   *progressMember
	lastBatchAt   time.Duration

	waited time.Duration // beside an idle handler, since it became startable
}

// failure describes a failed call.
type failure struct {
	at         time.Duration
	receivedAt time.Duration
	member     *progressMember
	isBroken   bool // its member was
	messages   int
	outage     int // the number of the outage that caused it, or 0
}

func (m *progressMessage) String() string { return fmt.Sprintf("message %d/%d", m.Partition, m.Offset) }

// isSettled reports whether the message needs no further call.
func (m *progressMessage) isSettled() bool { return m.isHandled || m.isGivenUp }

// newProgressMonitor returns the monitor of a subscription whose topic is empty.
func newProgressMonitor(cfg progressConfig, partitions int) *progressMonitor {
	return &progressMonitor{cfg: cfg, logs: make([]partitionLog, partitions), orders: map[orderName]*order{},
		checkedAt: cfg.Now()}
}

func (m *progressMonitor) isOrdered() bool  { return m.cfg.Settings.Mode != model.ModeShared }
func (m *progressMonitor) hasBreaker() bool { return m.cfg.Settings.HasBreaker() }

// Publish appends a message to a partition.
func (m *progressMonitor) Publish(p model.Partition, key string, isBad bool) *progressMessage {
	log := &m.logs[p]
	msg := &progressMessage{IsBad: isBad, order: m.orderOf(p, key), publishedAt: m.cfg.Now()}
	m.history.publishedAt = msg.publishedAt
	msg.Partition = p
	msg.Offset = model.Offset(len(log.messages))
	log.messages = append(log.messages, msg)
	return msg
}

func (m *progressMonitor) orderOf(p model.Partition, key string) *order {
	name := orderName{partition: p}
	if !m.isOrdered() {
		if !m.cfg.Settings.KeyOrdered || key == "" {
			return nil
		}
		name.key = key
	}
	if m.orders[name] == nil {
		m.orders[name] = &order{}
	}
	return m.orders[name]
}

// Message returns a published message.
func (m *progressMonitor) Message(p model.Partition, o model.Offset) *progressMessage {
	return m.logs[p].messages[o]
}

// Unsettled yields the messages that still need a call, by partition and offset.
func (m *progressMonitor) Unsettled(yield func(*progressMessage) bool) {
	for p := range m.logs {
		log := &m.logs[p]
		for int(log.settledBelow) < len(log.messages) && log.messages[log.settledBelow].isSettled() {
			log.settledBelow++
		}
		for _, msg := range log.messages[log.settledBelow:] {
			if !msg.isSettled() && !yield(msg) {
				return
			}
		}
	}
}

// giveUp reports that an operator has skipped a message.
func (m *progressMonitor) giveUp(msg *progressMessage) {
	msg.isGivenUp = true
	m.history.advancedAt = m.cfg.Now()
}

// Pause reports a pause that has just been confirmed, and its earliest end.
func (m *progressMonitor) Pause(until time.Duration) { m.pause = interval{m.cfg.Now(), until} }

// Resume reports that a request to end the pause is about to be sent.
func (m *progressMonitor) Resume() { m.pause.to = m.cfg.Now() }

// isPaused reports whether a pause is in effect.
func (m *progressMonitor) isPaused() bool { return m.pause.contains(m.cfg.Now()) }

// unhealthyUntil suspends the deadlines while the cluster recovers from a failure.
func (m *progressMonitor) unhealthyUntil(t time.Duration) {
	m.healthyFrom = max(m.healthyFrom, t)
	m.hasOtherTrouble = true
	for _, w := range m.members {
		w.succeededFrom = 0 // a new leader knows of no success
	}
}
