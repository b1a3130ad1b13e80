package state

import (
	"maps"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/internal/loss"
	"github.com/tapedeck/tapedeck/core/logtime"
	"github.com/tapedeck/tapedeck/core/model"
)

// State is what the group replicates. Subscriptions are keyed by id: one
// created again under its old name starts from nothing.
type State struct {
	clock         logtime.Clock
	subscriptions map[model.SubscriptionID]*Subscription
	// dropped is the newest version of the catalog by which a subscription was dropped. By
	// an older one a leader would make it anew, from its first message on.
	dropped uint64
}

// New returns the state before the first entry.
func New() *State { return &State{subscriptions: map[model.SubscriptionID]*Subscription{}} }

// Subscription is one subscription's replicated state.
type Subscription struct {
	id         model.SubscriptionID
	ref        string
	topic      model.TopicID
	mode       model.Mode
	keyed      bool   // shared: messages of one key are out with one member at a time
	deliveries uint64 // shared: pulls that were given something; numbers them
	born       uint64 // catalog version that knew it: only a catalog at least as new may say that it is gone
	generation model.Generation
	joins      uint64   // members ever joined; numbers them
	members    []Member // by id
	partitions []Partition
	kept       []Kept     // by name
	used       model.Wall // by the age clock, when somebody last did
	changed    uint64     // catalog version of the definition's last change that was taken in
	ending     bool       // found unused for too long; whether it ends is meta's word

	pause   Pause
	count   Breaker
	breaker BreakerV7
	// exemptDelivery is the last delivery before that breaker closed. Failures up to it use no attempt.
	exemptDelivery uint64
	exactlyOnce    exactlyOnce
	discards       Discards

	// These are counted from cluster version 7 on.
	losses          loss.Record
	discardedBySkip uint64
}

// Member is a consumer whose session has not ended.
type Member struct {
	id     model.MemberID
	static bool
	joined uint64 // its number among all that ever joined, from 1
	// Shared mode: the last pull that was given something, by its sequence (0: it
	// named none) and by its delivery.
	sequence, delivery uint64
	token              uint64        // of its delivery: asked again, it gets the same
	stream             uint64        // of its last pull; see call.Buffered
	consumer           call.Consumer // that its last pull has stated
	extendsOnReceipt   bool          // as its Pub/Sub client had shown before its last pull

	earlierTokens []deliveryToken // oldest first
}

// Partition is one partition's replicated state.
type Partition struct {
	cursor model.Offset
	owner  model.MemberID // empty: none
	fence  model.Generation
	acked  Intervals // ahead of the cursor, none touching it
	// failed are the messages that were given and came back, ascending, none of them acked.
	failed  []Failure
	nack    NackNumber // mode ordered: the last that had a number
	letters Letters
	// returned counts the deliveries that ended without an ack, since the subscription began.
	returned uint64
	// Shared mode: what is out, and the end of what was ever looked at.
	leases    lease.Table
	frontier  model.Offset
	extension Extension // ordered mode

	// These are kept only with a BreakerV7.
	exemptTo    model.Offset // ordered mode: like exemptDelivery, for the leases below this offset
	succeededTo model.Offset // the end of the highest ack

	logStart model.Offset // as last recorded; the losses below it are counted
	givenUp  givenUp
}

// Failure is how often a message was nacked, or its lease or its member's
// session ended with it first in line.
type Failure struct {
	offset   model.Offset
	attempts uint32
	// notBefore is when the delay of a nack ends, by the age clock. It is 0 if the last attempt ended without a nack.
	notBefore model.Wall
	cause     Cause  // of the last attempt
	text      string // the consumer's error, if that attempt was the last one allowed

	// These are recorded from cluster version 6 on.
	excused   uint32     // failures that used no attempt
	since     model.Wall // of the first failure after the last deferral, by the age clock
	deferred  bool       // the last nack asked for a delay, and reported no error
	skippedBy string     // the principal, with CauseSkipped
}

// Failures counts the deliveries that have failed, with or without an attempt. f may be nil.
func (f *Failure) Failures() uint32 {
	if f == nil {
		return 0
	}
	return f.attempts + min(f.excused, math.MaxUint32-f.attempts)
}

// settle moves the cursor over what is acked there, and forgets what lies below.
func (p *Partition) settle() {
	p.cursor = p.acked.Free(p.cursor)
	p.acked.dropBelow(p.cursor)
	p.dropAcked()
	p.failed = slices.DeleteFunc(p.failed, func(f Failure) bool { return p.IsAcked(f.offset) })
	p.leases.Remove(ackedOffsets{p})
	if released := p.leases.Released(); len(released) > 0 {
		p.acked.AddAll(IntervalsOf(released), p.cursor)
		p.settle()
	}
	if !p.Extended() {
		p.extension = Extension{}
	}
}

// FailedAt finds the first failure at or above an offset.
func (p *Partition) FailedAt(o model.Offset) int {
	// slices.BinarySearchFunc would copy each failure that it compares.
	return sort.Search(len(p.failed), func(i int) bool { return p.failed[i].offset >= o })
}

// Failure finds a message's failure; nil if it has none.
func (p *Partition) Failure(o model.Offset) *Failure {
	if i := p.FailedAt(o); i < len(p.failed) && p.failed[i].offset == o {
		return &p.failed[i]
	}
	return nil
}

// Attempts is how often a message came back.
func (p *Partition) Attempts(o model.Offset) uint32 {
	if f := p.Failure(o); f != nil {
		return f.attempts
	}
	return 0
}

// IsAcked says whether a message is done with.
func (p *Partition) IsAcked(o model.Offset) bool { return o < p.cursor || p.acked.Has(o) }

// IDs returns the subscriptions' IDs in ascending order.
func (s *State) IDs() []model.SubscriptionID {
	// order: sorted below
	ids := slices.AppendSeq(make([]model.SubscriptionID, 0, len(s.subscriptions)), maps.Keys(s.subscriptions))
	slices.Sort(ids)
	return ids
}

// Member finds a member; nil when there is none.
func (s *Subscription) Member(id model.MemberID) *Member {
	i, ok := s.search(id)
	if !ok {
		return nil
	}
	return &s.members[i]
}

func (s *Subscription) search(id model.MemberID) (int, bool) {
	return slices.BinarySearchFunc(s.members, id, func(m Member, id model.MemberID) int {
		return strings.Compare(string(m.id), string(id))
	})
}

// Tries cuts a range where a message came back before, so that each part's
// attempt is that of its first message.
func (p *Partition) Tries(out []call.Range, r call.Range) []call.Range {
	for _, f := range p.failed[p.FailedAt(r.From):] {
		if f.offset >= r.To {
			break
		}
		if f.offset > r.From {
			out = append(out, call.Range{Partition: r.Partition, From: r.From, To: f.offset, Attempt: 1})
			r.From = f.offset
		}
		out = append(out, call.Range{Partition: r.Partition, From: r.From, To: r.From + 1, Attempt: f.attempts + 1})
		r.From++
	}
	if r.From < r.To {
		r.Attempt = 1
		out = append(out, r)
	}
	return out
}

// MaxFailed bounds the messages of a partition whose attempts are counted.
const MaxFailed = 10_000
