package config

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// Values of LoadFields.Compact.
const (
	CompactFromStart = 1 + iota
	CompactLater     // the policy is set during the faults
	compactAtTimes   // the policy changes back and forth, and ends as compaction
)

// Values of LoadFields.Redrive.
const (
	redriveToAll = 1 + iota
	RedriveOnlyFailed
)

// Values of LoadFields.GroupProtocol.
const (
	ClassicProtocol = iota
	ConsumerProtocol
	MixedProtocols // each process picks one, so the group converts back and forth
)

// Values of LoadFields.Secured.
const (
	securedByRules = 1 + iota
	SecuredWithQuotas
)

// Compacts reports whether the run compacts a topic at some time.
func (o *Options) Compacts(topic string) bool {
	return o.Load.Compact > 0 && len(o.Topics) > 0 && o.Topics[0].Name == topic
}

// drawTopicFeatures adds any subset of the features that work on the first topic beside its ordinary clients.
// They are drawn last and independently, so that each meets every other feature and fault. The more CPU time
// a feature takes, the fewer seeds have it.
func drawTopicFeatures(s *random.Stream, o *Options) {
	l := &o.Load
	l.Push = random.Pick(s, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 8)
	l.Kafka = random.Pick(s, 0, 0, 0, 0, 0, 0, 0, 1, 1, 2)
	if l.Kafka > 0 {
		l.Group = random.Pick(s, 0, 0, 0, 0, 0, 2, 2, 3)
	}
	if s.IntN(4) == 0 {
		drawScheduling(s, o)
	}
	if s.IntN(4) == 0 {
		drawCompaction(s, o)
	}
	if s.IntN(5) == 0 {
		drawRedrive(s, o)
	}
	if s.IntN(5) == 0 {
		l.Secured = random.Pick(s, securedByRules, SecuredWithQuotas)
	}
	l.Lookups = random.Pick(s, 0, 0, 0, 0, 1, 2)
	l.Invalid = random.Pick(s, 0, 0, 0, 10)
	if o.Objects.Latency > 0 {
		drawWithStore(s, o)
	}
	l.PubSub = random.Pick(s, 0, 0, 0, 0, 0, 0, 0, 0, 2, 2, 2, 3)
	if o.Objects.Latency > 0 && l.Schedulers > 0 && l.Compact == 0 && s.IntN(2) == 0 {
		o.Objects.LocalRetention = model.DefaultRetention // scheduled messages then stay on disk, however old they are
	}
}

func drawGroupProtocol(s *random.Stream, o *Options) {
	if o.Load.Group > 0 {
		o.Load.GroupProtocol = random.Pick(s, ClassicProtocol, ClassicProtocol, ConsumerProtocol, MixedProtocols,
			MixedProtocols)
	}
	if o.Load.GroupProtocol != ClassicProtocol { // a single partition would stay with its first owner
		o.Topics[0].Partitions = max(o.Topics[0].Partitions, 3)
	}
}

// drawWithStore adds the conditions in which hidden topics and the object store depend on each other.
func drawWithStore(s *random.Stream, o *Options) {
	l := &o.Load
	hasHiddenTopics := l.Schedulers > 0 || l.Compact > 0
	if hasHiddenTopics || s.IntN(4) == 0 {
		o.Objects.Lose = random.Pick(s, 1, 1, 2)
	}
	if l.Compact > 0 && o.Objects.LocalRetention > 0 && s.IntN(3) > 0 {
		l.MinLag = o.Objects.LocalRetention + 4*time.Second // messages are evicted before they are compacted
		// In a very short list, the oldest segment keeps being merged with newer ones, and never reaches the lag.
		if o.Limits.MaxSegments != 0 {
			o.Limits.MaxSegments = max(o.Limits.MaxSegments, 16)
		}
	}
}

func drawIDs(s *random.Stream, o *Options) {
	l := &o.Load
	if l.Producers+l.Plain == 0 || s.IntN(3) > 0 {
		return
	}
	l.IDs = random.Pick(s, 30, 70, 100)
	l.IDWindow = random.Pick(s, 0, time.Second, time.Second, 8*time.Second)
	// Publishers wait at a limit until IDs expire, which needs a short window and clocks that allow it.
	if l.IDWindow == time.Second && o.SupportsClocks() && o.Operator.Upgrade.From == 0 {
		o.Limits.MaxIDs = random.Pick(s, 0, 20)
	}
}

func drawScheduling(s *random.Stream, o *Options) {
	l := &o.Limits
	o.Load.Schedulers = random.Pick(s, 1, 1, 2)
	l.ScheduleBytes = random.Pick(s, 300, 2<<10, 8<<10, 0)
	if s.IntN(2) == 0 { // releases and copies compete
		l.TransferBytes, l.BackgroundReads = l.ScheduleBytes/2, 1
	}
	l.SegmentAge = min(l.SegmentAge, 5*time.Second) // only closed segments are trimmed
}

func drawCompaction(s *random.Stream, o *Options) {
	l := &o.Limits
	o.Load.Compact = random.Pick(s, CompactFromStart, CompactFromStart, CompactLater, compactAtTimes)
	o.Load.Keys = random.Pick(s, 4, 15, 40)
	l.CompactionKeys = random.Pick(s, 0, 0, 30)
	l.CompactionRate = random.Pick(s, 0, 0, 256<<10)
}

func drawRedrive(s *random.Stream, o *Options) {
	o.Load.Redrive = random.Pick(s, redriveToAll, RedriveOnlyFailed)
	hasDeadLetters := slices.ContainsFunc(o.Work, func(w WorkOptions) bool { return w.Attempts > 0 })
	if !hasDeadLetters {
		o.Work = append(o.Work, WorkOptions{Shared: true, Attempts: 1, Poison: 3, Workers: 1, Consumers: 1})
	}
}
