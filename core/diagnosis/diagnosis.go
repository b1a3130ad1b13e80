package diagnosis

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Cause has the numbers of the API's DiagnosisCause, which describes them.
type Cause uint8

// Causes.
const (
	Unknown Cause = iota
	OK
	NoConsumer
	Retrying
	Stuck
	Running
	Hung
	Failing
	Behind
	TooSlow
	Paused
	Limit
	Delayed
	Blocked
	Discarding
	Refused
)

var causeNames = [...]string{"unknown", "ok", "no_consumer", "retrying", "stuck", "running", "hung", "failing",
	"behind", "too_slow", "paused", "limit", "delayed", "blocked", "discarding", "refused", Lost: "lost"}

// String returns the cause's name in metrics.
func (c Cause) String() string { return causeNames[c] }

// Diagnosis is the main finding. The fields after Advice are set if they apply.
type Diagnosis struct {
	Cause   Cause
	Alarm   bool // somebody should act
	Summary string
	Advice  string

	Message *call.PartitionOffset
	// MessageIsCause says that Message is known to be the cause, and not only the place where work has stopped.
	MessageIsCause bool

	Topic     string // of Message; only for a consumer group
	Member    model.MemberID
	Attempts  uint32
	LastError string
	Duration  time.Duration
	Rates     *Rates
}

// Rates describes the partitions that are behind.
type Rates struct {
	Acks, Publishes float64       // messages per second
	CatchUpIn       time.Duration // 0: the backlog does not shrink
}

// Of diagnoses a subscription that has no push worker, or one that is not blocked.
func Of(r *call.GetSubscriptionResult) Diagnosis { return WithPush(r, "") }

// WithPush diagnoses a subscription whose push worker is blocked for a reason, unless that is empty. The coordinator
// cannot know the reason: to it, such a worker is a consumer that has stopped pulling.
func WithPush(r *call.GetSubscriptionResult, blockedBy string) Diagnosis {
	s := newSubject(r)
	s.pushBlockedBy = blockedBy
	d := s.diagnose()
	if concernsHandlers := d.Cause != OK && d.Cause != Paused && d.Cause != Blocked; concernsHandlers {
		d.Advice = strings.TrimSpace(s.deadlineAdvice() + d.Advice)
	}
	return d
}

// deadlineAdvice is for consumers that do not extend their leases, as our clients and the push workers do.
func (s *subject) deadlineAdvice() string {
	timedOut := func(p call.SubscriptionPartition) bool { return p.Health.Failed.Cause == "timed-out" }
	switch {
	case s.isPush() || s.isAbandoned() || !slices.ContainsFunc(s.Partitions, timedOut):
		return ""
	case s.settings.ShareGroup != "":
		return "Locks expire before the share consumers acknowledge their records. " +
			"Lower max.poll.records, or raise --ack-deadline above the time that one poll's records take. "
	}
	return "Deliveries pass the ack deadline. If one pull's jobs take that long, pull fewer or raise --ack-deadline. "
}

// finder returns nil if what it looks for does not apply.
type finder func() *Diagnosis

// judge returns the explanation of the first bad outcome as an alarm, or else the first remark.
func judge(outcomes, remarks []finder) Diagnosis {
	for _, outcome := range outcomes {
		if d := outcome(); d != nil {
			d.Alarm = true
			return *d
		}
	}
	for _, remark := range remarks {
		if d := remark(); d != nil {
			return *d
		}
	}
	return Diagnosis{}
}

func (s *subject) diagnose() Diagnosis {
	if s.IsRedriveRecord && s.isUnattended() { // the topic has alarms for the letters that wait or are lost
		return Diagnosis{Cause: OK, Summary: "It only records what the clients of earlier releases have redriven."}
	}
	return withLoss(judge(s.outcomes(), s.remarks()), s.lost())
}

// outcomes lists all that raises an alarm, the most urgent first. Losses come last, because they are in the past.
func (s *subject) outcomes() []finder {
	losses := []finder{s.lost, s.discarding}
	switch {
	case s.pushBlockedBy != "": // an unavailable partition also blocks the worker, and neither ends with a pause
		return []finder{s.blocked, s.pushBlocked}
	case s.health.Pause.Paused:
		return append([]finder{s.pausedTooLong}, losses...)
	case !s.health.Known():
		return []finder{s.blocked}
	}
	return append([]finder{s.blocked, s.failing, s.stopped, s.fallingBehind}, losses...)
}

// remarks lists what is worth knowing without an alarm. The last one always applies.
func (s *subject) remarks() []finder {
	switch {
	case s.health.Pause.Paused:
		return []finder{s.paused}
	case !s.health.Known():
		return []finder{s.noConsumer, s.limited, s.unknown, s.ok}
	}
	return []finder{s.noConsumer, s.retrying, s.running, s.delayed, s.limited, s.behind, s.failingLately, s.ok}
}

// subject is a subscription under diagnosis.
type subject struct {
	*call.GetSubscriptionResult
	health          *call.Health
	settings        *model.SubscriptionSettings
	ref             string
	pushBlockedBy   string
	backlog, leased uint64
	retries         uint64 // messages that have come back

	withBacklog []*call.SubscriptionPartition
	members     map[model.MemberID]*call.MemberState
	reported    map[model.Partition]handlerCall
	// nothingAdvancedFor is the time since the last progress in any partition.
	nothingAdvancedFor time.Duration

	limits
}

func newSubject(r *call.GetSubscriptionResult) *subject {
	s := &subject{GetSubscriptionResult: r, health: &r.Description.Health, settings: &r.Subscription.Settings,
		ref: r.Subscription.Ref(), nothingAdvancedFor: math.MaxInt64}
	s.limits = limits{stuckAfter: cmp.Or(s.settings.StuckAfter, call.StuckAfter), maxWait: s.settings.MaxBacklogWait}
	for i := range r.Partitions {
		p := &r.Partitions[i]
		if backlogOf(p) > 0 {
			s.withBacklog = append(s.withBacklog, p)
		}
		s.backlog += backlogOf(p)
		s.leased += p.Leased
		s.retries += p.Ready.Retrying
		s.nothingAdvancedFor = min(s.nothingAdvancedFor, sinceProgress(p))
	}
	s.findCalls()
	return s
}

// backlogOf counts a partition's unacknowledged messages. The lag also includes those acked beyond the cursor.
func backlogOf(p *call.SubscriptionPartition) uint64 {
	count, _ := p.Backlog()
	if p.Ready.IsUnmatched {
		return min(count, p.Ready.Retrying)
	}
	return count
}

// age returns how long a partition's oldest unacknowledged message has waited.
func (s *subject) age(p *call.SubscriptionPartition) time.Duration {
	if p.OldestTime == 0 {
		return 0
	}
	return max(0, time.Duration(s.health.Now-p.OldestTime))
}

// waited is like age, but leaves out the messages in a backoff.
func (s *subject) waited(p *call.SubscriptionPartition) time.Duration {
	cameBack := p.Health.Failed.Present || p.Health.Deferred
	if !p.Ready.Known && cameBack && !s.keepsOrder() { // before cluster version 8
		return min(s.age(p), p.Health.IdleFor)
	}
	return p.Waited(s.health.Now)
}

// worstOf returns the partition with the longest positive duration, and how many have one of at least atLeast.
func worstOf[P any](all iter.Seq[*P], atLeast time.Duration, of func(*P) time.Duration) (worst *P, count int) {
	var longest time.Duration
	for p := range all {
		d := of(p)
		if d > 0 && d >= atLeast {
			count++
		}
		if d > longest {
			worst, longest = p, d
		}
	}
	return worst, count
}

// worst is worstOf the partitions that have a backlog.
func (s *subject) worst(atLeast time.Duration, of func(*call.SubscriptionPartition) time.Duration) (
	*call.SubscriptionPartition, int,
) {
	return worstOf(slices.Values(s.withBacklog), atLeast, of)
}

func (s *subject) isShared() bool             { return s.settings.Mode == model.ModeShared }
func (s *subject) keepsOrder() bool           { return !s.isShared() || s.settings.KeyOrdered }
func (s *subject) noticeAfter() time.Duration { return min(call.NoticeAfter, s.stuckAfter) }
func (s *subject) isPush() bool               { return s.settings.Push.URL != "" }

// isUnattended reports whether there is no consumer. A Pub/Sub client can hold leases without being a member.
func (s *subject) isUnattended() bool { return len(s.Description.Members) == 0 && s.leased == 0 }

// isAbandoned reports whether the consumers have been gone for so long that their earlier failures explain nothing.
func (s *subject) isAbandoned() bool {
	return s.isUnattended() && s.health.UnattendedFor >= s.alarmAfter() && !s.isBackingOff()
}
