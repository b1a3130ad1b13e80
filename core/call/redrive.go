package call

import "github.com/tapedeck/tapedeck/core/model"

// RedriveSubscription is the subscription of a dead-letter topic in which the clients of earlier
// releases recorded their progress. Offsets below its cursors count as handled.
const RedriveSubscription = "redrive"

// Redrive republishes the next waiting dead letters of one partition.
type Redrive struct {
	Topic       string
	Partition   model.Partition
	End         model.Offset  // stop before this offset; 0: the end of the log
	Only        *model.Offset // republish only this message, even if it does not wait
	MaxMessages uint32        // 0: 1,000, which is also the maximum
	// To is a topic whose readers all get the messages. Empty: only the subscription in which a message failed gets it.
	To     string
	DryRun bool // report the outcome and change nothing
	// Start leaves the messages before this offset alone. A caller continues at the result's Next, because skipped
	// messages keep waiting.
	Start model.Offset
}

// RedriveResult is the outcome of one Redrive.
type RedriveResult struct {
	Redriven  uint32
	Skipped   []SkippedLetter
	Remaining uint64 // from Next up to End
	Warnings  []string
	Targets   []RedriveTarget
	Next      model.Offset // after the last message that was republished or skipped
}

// RedriveTarget counts the messages that a Redrive has sent to a topic, or to only one subscription.
type RedriveTarget struct {
	Name     string // TOPIC or TOPIC/SUBSCRIPTION
	Messages uint32
}

// SkippedLetter is a message that cannot be republished. Its state does not change.
type SkippedLetter struct {
	Offset model.Offset
	Reason string
}

// GetRedrive asks how far redrives of a dead-letter topic have come.
type GetRedrive struct {
	Topic     string
	Positions []PartitionOffset
}

// GetRedriveResult answers GetRedrive.
type GetRedriveResult struct {
	Waiting uint64
	States  []LetterState // one per position
	Backlog DeadLetterBacklog
}

func (c *Redrive) client() *row    { return rowOf(c) }
func (c *GetRedrive) client() *row { return rowOf(c) }
