package call

import (
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

const countingDeadLetters = "counting lost dead letters"

// LetterStates names the feature of cluster version 8 that records what became of each dead letter.
const LetterStates = "the states of dead letters"

// LetterState says what became of a dead letter. Its numbers travel between nodes.
type LetterState uint8

// The values of LetterState.
const (
	// LetterHandled is a letter that was redriven or dismissed before cluster version 8, or a position without one.
	LetterHandled   LetterState = iota
	LetterWaiting               // also while its copy is being sent
	LetterRedriven              // its copy is stored
	LetterDismissed             // and not redriven since
)

// DismissDeadLetters ends the wait of the next dead letters of one partition without republishing them.
type DismissDeadLetters struct {
	Topic     string
	Partition model.Partition
	End       model.Offset  // stop before this offset; 0: the end of the log
	Only      *model.Offset // dismiss only this message
}

// DeadLettersDismissed answers DismissDeadLetters.
type DeadLettersDismissed struct {
	Dismissed uint32
	Remaining uint64 // before End
}

func (c *DismissDeadLetters) client() *row { return rowOf(c) }

// DeadLetterStatus describes the dead letters of a partition or topic that were neither redriven nor dismissed, and for
// which no subscription of that topic is responsible.
type DeadLetterStatus struct {
	Waiting uint64
	// RetentionUsedPermille reaches 1,000 when retention, by time or size, deletes the oldest waiting letter.
	RetentionUsedPermille uint32
	Lost                  uint64     // deleted by retention while they waited
	LastLoss              model.Wall // 0 without a loss
}

// Add includes another partition.
func (s *DeadLetterStatus) Add(other DeadLetterStatus) {
	s.Waiting += other.Waiting
	s.RetentionUsedPermille = max(s.RetentionUsedPermille, other.RetentionUsedPermille)
	s.Lost += other.Lost
	s.LastLoss = max(s.LastLoss, other.LastLoss)
}

func codeDeadLetterStatus(c *wire.Codec, s *DeadLetterStatus) {
	wire.Uint(c, &s.Waiting)
	wire.Uint(c, &s.RetentionUsedPermille)
	wire.Uint(c, &s.Lost)
	wire.Int(c, &s.LastLoss)
}

// DeadLetterBacklog describes a dead-letter topic.
type DeadLetterBacklog struct {
	DeadLetterStatus
	AtMost   bool   // the counts can include letters that were compacted, or handled by a subscription of the topic
	Sources  uint32 // the subscriptions that send their dead letters here
	Consumer string // a subscription of the topic that is responsible for new letters, or ""
}
