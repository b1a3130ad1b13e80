package state

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Cause says how a delivery failed. The numbers are stored.
type Cause uint8

const (
	CauseUnknown Cause = iota // before cluster version 3
	CauseNacked
	CauseTimedOut
	CauseMemberLost
	CauseRejected

	// From cluster version 6 on, a message can be dead-lettered without a failure.
	CauseSkipped // by an operator
	CauseBreaker // by a BreakerV7, to try the next message
)

func (k *Cause) code(c *wire.Codec) {
	if wire.Uint(c, k); c.Decoding && *k > CauseBreaker {
		c.Fail(fmt.Errorf("failure cause %d is unknown to this build", *k))
	}
}

// Reason is what an entry records of the deliveries that it ends.
type Reason struct {
	Cause Cause
	Text  string // the consumer's error
	// Attempts is the subscription's limit. Only messages that reach it keep the text.
	Attempts uint32
	Timed    bool // the failure's time is recorded
	Deferred bool // see failure
	// ExcusesTripping excuses the failures while a BreakerV7 is tripping. It is set from cluster version 7 on.
	ExcusesTripping bool
	Verdicts        // from cluster version 8 on

	// Apply sets these.
	at      model.Wall // by the age clock; 0 unless it is timed
	excused bool       // the failure uses no attempt; see judge
}

// FailingCommand is a command that can count attempts. Its apply passes the zero reason.
type FailingCommand interface {
	Command
	applyWith(s *State, why Reason) Outcome
}

// ReasonCommand applies another command and records why its deliveries failed.
type ReasonCommand struct {
	Inner FailingCommand
	Why   Reason
}

func (*ReasonCommand) Kind() Kind { return KindReason }

func (v *ReasonCommand) apply(s *State) Outcome {
	why := v.Why
	if why.Timed {
		why.at = s.clock.Aged
	}
	return v.Inner.applyWith(s, why)
}

func (v *MembersCommand) apply(s *State) Outcome { return v.applyWith(s, Reason{}) }

// Code implements wire.Coder.
func (v *ReasonCommand) Code(c *wire.Codec) {
	var k Kind
	if !c.Decoding {
		k = v.Inner.Kind()
	}
	if wire.Uint(c, &k); c.Decoding {
		if v.Inner, _ = newCommand(k).(FailingCommand); v.Inner == nil {
			c.Fail(fmt.Errorf("coordinator command %d cannot have a reason", k))
			return
		}
	}
	v.Inner.Code(c)
	v.Why.Cause.code(c)
	wire.String(c, &v.Why.Text)
	wire.Uint(c, &v.Why.Attempts)
}

// SubscriptionOf returns the subscription whose deliveries a command ends.
func SubscriptionOf(c FailingCommand) model.SubscriptionID {
	switch c := c.(type) {
	case *MembersCommand:
		return c.ID
	case *LapseCommand:
		return c.ID
	case *ReturnCommand:
		return c.ID
	case *NackCommand:
		return SubscriptionOf(c.Nack)
	}
	assert.That(false, "every failing command names its subscription")
	return 0
}

// record notes the reason of the attempt that was just counted.
func (f *Failure) record(why Reason) {
	if f.cause, f.text = why.Cause, ""; f.Exhausted(why.Attempts) {
		f.text = why.Text
	}
	f.skippedBy = ""
	f.deferred = why.Deferred
	if why.Deferred {
		f.since = 0
	} else if f.since == 0 {
		f.since = why.at
	}
}

// Exhausted reports whether a message must be dead-lettered under an attempt limit; 0: there is
// no dead-letter topic. f may be nil.
func (f *Failure) Exhausted(limit uint32) bool {
	return f != nil && limit > 0 && (f.attempts >= limit || f.cause >= CauseRejected)
}

// hasCauses reports whether a snapshot of the subscription needs cluster version 3.
func (s *Subscription) hasCauses() bool {
	return slices.ContainsFunc(s.partitions, func(p Partition) bool {
		return slices.ContainsFunc(p.failed, func(f Failure) bool { return f.cause != CauseUnknown })
	})
}

// codeCauses codes the fields that follow a subscription's timers in snapshot format 10. One nack
// can give many messages the same text, so each text appears once and is then named by its number.
func (s *Subscription) codeCauses(c *wire.Codec) {
	texts, numbers := []string{""}, map[string]uint32{"": 0}
	for p := range s.partitions {
		for i := range s.partitions[p].failed {
			f := &s.partitions[p].failed[i]
			f.cause.code(c)
			n, known := numbers[f.text]
			if !known {
				n = uint32(len(texts))
			}
			if wire.Uint(c, &n); int(n) > len(texts) {
				c.Fail(fmt.Errorf("error text %d follows %d", n, len(texts)-1))
				return
			} else if int(n) == len(texts) {
				wire.String(c, &f.text)
				texts, numbers[f.text] = append(texts, f.text), n
			}
			f.text = texts[n]
		}
	}
}
