package contract

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// The times of the guarantee.
const (
	MaxWait            = 15 * time.Second
	MaxWaitWithBreaker = 30 * time.Second
	MaxPauseDelay      = 5 * time.Second
)

// The names of the invariants.
const (
	MessageWaits    = "no message waits beside an idle handler"
	MemberIdles     = "no member idles while work waits"
	PauseStopsCalls = "a pause stops the handlers"
	BatchesShrink   = "a bad message fails few batches"
	GoodSurvives    = "a good message is not dead-lettered"
	OutageContained = "the breaker contains an outage"
)

// ProgressConfig connects a monitor to a simulation.
type ProgressConfig struct {
	// Settings are the subscription's, with the defaults filled in.
	Settings model.SubscriptionSettings
	Now      func() time.Duration
	// Owner returns the member that owns a partition in ordered mode, or "".
	Owner   func(model.Partition) model.MemberID
	Violate func(invariant, format string, args ...any)
}

// ProgressMonitor holds the true state of a subscription.
type ProgressMonitor struct {
	cfg      ProgressConfig
	logs     []partitionLog
	members  []*ProgressMember
	stopping []*ProgressMember // foreign members that have left and not exited
	orders   map[orderName]*order
	calls    []*ProgressCall // also those of members that have left
	history  progressHistory

	healthyFrom time.Duration
	pause       interval // from its confirmation to its earliest end
	outage      progressOutage
	hasCrashed  bool // some member
	// hasOtherTrouble says that more has gone wrong than a broken member, which may then be the best one left.
	hasOtherTrouble bool
	failedCalls     int
	lastAckAt       time.Duration // the latest time of the last successful call's ack
	longestCall     time.Duration

	checkedAt time.Duration
	checks    int
	// Coverage says how much work waited.
	Coverage ProgressCoverage
}

// ProgressCoverage counts the calls of Check on a healthy cluster, outside pauses.
type ProgressCoverage struct {
	// Backlog counts those that found a good message without a call. It may have waited for its partition or key.
	Backlog int
	// Startable counts those that found a message with a deadline.
	Startable int
}

// interval is [from, to).
type interval struct{ from, to time.Duration }

func (i interval) contains(t time.Duration) bool { return i.from <= t && t < i.to }

type partitionLog struct {
	messages     []*ProgressMessage // by offset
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
	member  *ProgressMember
	message *ProgressMessage
}

// ProgressMessage is a message in the log.
type ProgressMessage struct {
	call.PartitionOffset
	// IsBad says that every call with this message fails.
	IsBad bool
	// Attempt is that of its latest delivery to a foreign member. Those also use attempts without a call.
	Attempt int
	// IsExcused says that it may be dead-lettered although it is good.
	IsExcused bool

	order           *order // nil: it needs none
	publishedAt     time.Duration
	isHandled       bool // by its latest call
	isGivenUp       bool // dead-lettered or skipped
	running         int  // calls
	holder          *ProgressMember
	receivedAt      time.Duration
	longCallEndedAt time.Duration // as in history

	failures    int
	crashes     int // of members that held it, each of which may have used an attempt
	lastFailure failure
	// failedBatches counts the calls of several messages that it has failed at batchMember.
	failedBatches int
	batchMember   *ProgressMember
	lastBatchAt   time.Duration

	waited time.Duration // beside an idle handler, since it became startable
}

// failure describes a failed call.
type failure struct {
	at       time.Duration
	messages int
	outage   int // the number of the outage that caused it, or 0
}

func (m *ProgressMessage) String() string { return fmt.Sprintf("message %d/%d", m.Partition, m.Offset) }

// IsSettled reports whether the message needs no further call.
func (m *ProgressMessage) IsSettled() bool { return m.isHandled || m.isGivenUp }

// NewProgressMonitor returns the monitor of a subscription whose topic is empty.
func NewProgressMonitor(cfg ProgressConfig, partitions int) *ProgressMonitor {
	return &ProgressMonitor{cfg: cfg, logs: make([]partitionLog, partitions), orders: map[orderName]*order{},
		checkedAt: cfg.Now()}
}

func (m *ProgressMonitor) isOrdered() bool  { return m.cfg.Settings.Mode != model.ModeShared }
func (m *ProgressMonitor) hasBreaker() bool { return m.cfg.Settings.CircuitBreaker == model.On }

// Publish appends a message to a partition.
func (m *ProgressMonitor) Publish(p model.Partition, key string, isBad bool) *ProgressMessage {
	log := &m.logs[p]
	msg := &ProgressMessage{IsBad: isBad, order: m.orderOf(p, key), publishedAt: m.cfg.Now()}
	m.history.publishedAt = msg.publishedAt
	msg.Partition = p
	msg.Offset = model.Offset(len(log.messages))
	log.messages = append(log.messages, msg)
	return msg
}

func (m *ProgressMonitor) orderOf(p model.Partition, key string) *order {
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
func (m *ProgressMonitor) Message(p model.Partition, o model.Offset) *ProgressMessage {
	return m.logs[p].messages[o]
}

// Unsettled yields the messages that still need a call, by partition and offset.
func (m *ProgressMonitor) Unsettled(yield func(*ProgressMessage) bool) {
	for p := range m.logs {
		log := &m.logs[p]
		for int(log.settledBelow) < len(log.messages) && log.messages[log.settledBelow].IsSettled() {
			log.settledBelow++
		}
		for _, msg := range log.messages[log.settledBelow:] {
			if !msg.IsSettled() && !yield(msg) {
				return
			}
		}
	}
}

// GiveUp reports that an operator has skipped a message.
func (m *ProgressMonitor) GiveUp(msg *ProgressMessage) {
	msg.isGivenUp = true
	m.history.advancedAt = m.cfg.Now()
}

// Pause reports a pause that has just been confirmed, and its earliest end.
func (m *ProgressMonitor) Pause(until time.Duration) { m.pause = interval{m.cfg.Now(), until} }

// Resume reports that a request to end the pause is about to be sent.
func (m *ProgressMonitor) Resume() { m.pause.to = m.cfg.Now() }

// IsPaused reports whether a pause is in effect.
func (m *ProgressMonitor) IsPaused() bool { return m.pause.contains(m.cfg.Now()) }

// UnhealthyUntil suspends the deadlines while the cluster recovers from a failure.
func (m *ProgressMonitor) UnhealthyUntil(t time.Duration) {
	m.healthyFrom = max(m.healthyFrom, t)
	m.hasOtherTrouble = true
}
