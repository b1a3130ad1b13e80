package state

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

const commandVersion = 5

// Kind tells commands apart in raft entries. Numbers are never reused.
type Kind uint8

const (
	KindInit    Kind = 1
	KindGrow    Kind = 2
	KindDrop    Kind = 3
	KindMembers Kind = 4
	KindAssign  Kind = 5
	KindAck     Kind = 6
	KindSeek    Kind = 7
	KindSkip    Kind = 8
	KindLapse   Kind = 9

	KindLetter   Kind = 10
	KindLettered Kind = 11

	KindLease  Kind = 12
	KindReturn Kind = 13

	KindKeep    Kind = 15
	KindForget  Kind = 16
	KindRestore Kind = 17
	KindPass    Kind = 14

	KindUse    Kind = 18
	KindExpire Kind = 19

	// Cluster version 2.
	KindNack   Kind = 20
	KindExtend Kind = 21
	KindImport Kind = 22

	KindDetachedLease Kind = 23

	// Cluster version 3.
	KindReason        Kind = 24
	KindScanningLease Kind = 25

	// Cluster version 6.
	KindPause       Kind = 26
	KindBreaker     Kind = 27
	KindSkipMessage Kind = 28
	KindDiscard     Kind = 29

	// Cluster version 7.
	KindLoss Kind = 34

	// Cluster version 8.
	KindResetBreaker Kind = 35
)

// Command is what an entry does to the state.
type Command interface {
	wire.Coder
	Kind() Kind
	// apply is not exported, so every command and every change of the state is in this package.
	apply(s *State) Outcome
}

// Header leads every entry. Origin and sequence let the leader that proposed it
// find who waits for it; apply does not read them. At is its log time.
type Header struct {
	Origin, Sequence uint64
	At               model.Wall
	Untrusted        bool // see logtime
}

// InitCommand takes a subscription over from its definition.
type InitCommand struct {
	ID      model.SubscriptionID
	Ref     string
	Topic   model.TopicID
	Mode    model.Mode
	Keyed   bool
	Born    uint64
	Changed uint64         // catalog version of the definition's last change
	Cursors []model.Offset // by partition
}

// GrowCommand adds partitions, to be read from their start.
type GrowCommand struct {
	ID         model.SubscriptionID
	Partitions uint32 // the new number
}

// DropCommand forgets a subscription that a catalog of this version does not know.
type DropCommand struct {
	ID      model.SubscriptionID
	Version uint64
}

// MembersCommand ends sessions, then begins some.
type MembersCommand struct {
	ID     model.SubscriptionID
	Leaves []Leaving
	Joins  []Joining
	Limit  uint32   // members at most
	Lapses []Lapse  // what the leaving held
	Died   []uint64 // shared mode: the leaving, by number, that count attempts
}

// Leaving ends the session that began with this number; a later one stays.
type Leaving struct {
	Member model.MemberID
	Joined uint64
}

// Joining begins a session, or changes whether its member is static.
type Joining struct {
	Member model.MemberID
	Static bool
}

// AssignCommand gives partitions new owners, if the generation is still the one
// the changes were computed against.
type AssignCommand struct {
	ID         model.SubscriptionID
	Generation model.Generation
	Changes    []Change
}

// Change gives a partition to a member.
type Change struct {
	Partition model.Partition
	Owner     model.MemberID
}

// AckCommand is the acks of many members, in the order they came.
type AckCommand struct {
	Acks  []Ack
	Limit uint32 // ranges ahead of a partition's cursor at most
	// Partial applies the part of an item that fits the limit. Otherwise such an item is refused whole.
	Partial bool
	// Leases limits some acks to the messages that are still leased as they say. It is ordered by their index.
	Leases []AckedLease
}

// Ack is one request's part of an AckCommand.
type Ack struct {
	ID         model.SubscriptionID
	Member     model.MemberID
	Generation model.Generation
	Items      []AckItem
}

// AckItem moves a cursor up to next, exclusively, and takes single messages
// ahead of it. A void one was refused by the leader before it looked at what was
// delivered: it stays refused.
type AckItem struct {
	Partition model.Partition
	Next      model.Offset
	Ahead     Intervals
	Void      bool
}

// End is the end of what an item acks.
func (i *AckItem) End() model.Offset {
	if n := len(i.Ahead); n > 0 {
		return max(i.Next, i.Ahead[n-1].To)
	}
	return i.Next
}

// SeekCommand moves cursors wherever it says.
type SeekCommand struct {
	ID model.SubscriptionID
	To []Place
}

// SkipCommand moves cursors up to the log's start.
type SkipCommand struct {
	ID model.SubscriptionID
	To []Place
}

// LapseCommand counts an attempt of messages that come back. Of a nack that has a
// number it names the partitions in which it is to be noted, that it counts once.
type LapseCommand struct {
	ID     model.SubscriptionID
	Lapses []Lapse
	Nack   NackNumber
	Marks  []Mark
}

// Lapse is of the owner that the fence names; another one's changes nothing. A
// delivery may end in two ways at once, by its deadline and its holder's death,
// say: what was counted since the lapse was proposed is that delivery's end.
type Lapse struct {
	Partition model.Partition
	Fence     model.Generation
	Offset    model.Offset
	Before    uint32 // attempts counted when it was proposed; by now another number: it changes nothing
	Limit     uint32 // messages of the partition whose attempts are counted at most
}

// Place is an offset in a partition.
type Place struct {
	Partition model.Partition
	Offset    model.Offset
}

func (*InitCommand) Kind() Kind    { return KindInit }
func (*GrowCommand) Kind() Kind    { return KindGrow }
func (*DropCommand) Kind() Kind    { return KindDrop }
func (*MembersCommand) Kind() Kind { return KindMembers }
func (*AssignCommand) Kind() Kind  { return KindAssign }
func (*AckCommand) Kind() Kind     { return KindAck }
func (*SeekCommand) Kind() Kind    { return KindSeek }
func (*SkipCommand) Kind() Kind    { return KindSkip }
func (*LapseCommand) Kind() Kind   { return KindLapse }

func newCommand(k Kind) Command {
	switch k {
	case KindInit:
		return &InitCommand{}
	case KindGrow:
		return &GrowCommand{}
	case KindDrop:
		return &DropCommand{}
	case KindMembers:
		return &MembersCommand{}
	case KindAssign:
		return &AssignCommand{}
	case KindAck:
		return &AckCommand{}
	case KindSeek:
		return &SeekCommand{}
	case KindSkip:
		return &SkipCommand{}
	case KindLapse:
		return &LapseCommand{}
	case KindLetter:
		return &LetterCommand{}
	case KindKeep:
		return &KeepCommand{}
	case KindForget:
		return &ForgetCommand{}
	case KindRestore:
		return &RestoreCommand{}
	case KindPass:
		return &PassCommand{}
	case KindLettered:
		return &LetteredCommand{}
	case KindLease:
		return &LeaseCommand{}
	case KindDetachedLease:
		return &LeaseCommand{Detached: true}
	case KindScanningLease:
		return &LeaseCommand{Scanning: true}
	case KindReturn:
		return &ReturnCommand{}
	case KindUse:
		return &UseCommand{}
	case KindExpire:
		return &ExpireCommand{}
	case KindNack:
		return &NackCommand{}
	case KindImport:
		return &ImportCommand{}
	case KindExtend:
		return &ExtendCommand{}
	case KindReason:
		return &ReasonCommand{}
	case KindPause:
		return &PauseCommand{}
	case KindBreaker:
		return &BreakerCommand{}
	case KindSkipMessage:
		return &SkipMessageCommand{}
	case KindDiscard:
		return &DiscardCommand{}
	case KindLoss:
		return &LossCommand{}
	case KindResetBreaker:
		return &ResetBreakerCommand{}
	}
	return nil
}

// Entry is a command as it lies in the raft log.
type Entry struct {
	Header
	Command Command
}

// commandFields lists the fields that were added to released kinds of commands. A command inside
// a ReasonCommand has only the fields of KindReason.
var commandFields = map[Kind]tagged.Fields[Command]{
	KindAck: tagged.Of(
		tagged.Value(1, "a partial ack", compat.V4, func(c Command) *bool { return &c.(*AckCommand).Partial },
			(*wire.Codec).Bool),
		tagged.List(2, "an ack that names its deliveries", compat.V5,
			func(c Command) *[]AckedLease { return &c.(*AckCommand).Leases }, codeAckedLeases),
		tagged.Each(3, "using share groups", compat.V6, func(c Command) []AckedLease { return c.(*AckCommand).Leases },
			func(l *AckedLease) *bool { return &l.WhileLeased }, (*wire.Codec).Bool),
	),
	KindDetachedLease: leaseFields(),
	KindScanningLease: leaseFields(),
	KindSkipMessage:   skipFields(),
	KindLetter:        letterFields(),
	KindLettered:      tagged.Of(isRecordedField(1, func(c Command) *bool { return &c.(*LetteredCommand).IsRecorded })),
	KindReason: tagged.Of(
		tagged.Value(1, "the time of a failure", compat.V6,
			func(c Command) *bool { return &c.(*ReasonCommand).Why.Timed }, (*wire.Codec).Bool),
		tagged.Value(2, "a nack that only asks for a delay", compat.V6,
			func(c Command) *bool { return &c.(*ReasonCommand).Why.Deferred }, (*wire.Codec).Bool),
		tagged.Value(3, "a failure before a circuit breaker opens", compat.V7,
			func(c Command) *bool { return &c.(*ReasonCommand).Why.ExcusesTripping }, (*wire.Codec).Bool),
		tagged.Value(4, "a circuit breaker's budget", compat.V8,
			func(c Command) *uint32 { return &c.(*ReasonCommand).Why.Budget }, wire.Uint[uint32]),
		tagged.List(5, "a proven failure", compat.V8,
			func(c Command) *[]Place { return &c.(*ReasonCommand).Why.Proven }, codePlaces),
		tagged.List(6, "an excused failure", compat.V8,
			func(c Command) *[]Place { return &c.(*ReasonCommand).Why.Excused }, codePlaces),
	),
}

// Code implements wire.Coder.
func (e *Entry) Code(c *wire.Codec) {
	var k Kind
	var since compat.Version
	if !c.Decoding {
		k = e.Command.Kind()
		since = commandFields[k].Feature(e.Command).Since
	}
	prefix := tagged.CodePrefix(c, since)
	c.Version(commandVersion)
	wire.Uint(c, &k)
	wire.Uint(c, &e.Origin)
	wire.Uint(c, &e.Sequence)
	wire.Int(c, &e.At)
	c.Bool(&e.Untrusted)
	if c.Decoding {
		if c.Err != nil {
			return
		}
		if e.Command = newCommand(k); e.Command == nil {
			c.Fail(fmt.Errorf("coordinator command %d is unknown to this build", k))
			return
		}
	}
	e.Command.Code(c)
	commandFields[k].CodeSuffix(c, e.Command, prefix)
}

// DecodeEntry decodes an entry of any release.
func DecodeEntry(data []byte) (*Entry, error) {
	e := &Entry{}
	if err := wire.Decode(data, e); err != nil {
		return nil, err
	}
	return e, nil
}

// Code implements wire.Coder.
func (v *InitCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.String(c, &v.Ref)
	wire.Uint(c, &v.Topic)
	wire.Uint(c, &v.Mode)
	c.Bool(&v.Keyed)
	wire.Uint(c, &v.Born)
	wire.Uint(c, &v.Changed)
	wire.Slice(c, &v.Cursors, func(c *wire.Codec, o *model.Offset) { wire.Uint(c, o) })
	if c.Decoding && v.ID == 0 {
		c.Fail(fmt.Errorf("subscription id is 0; ids start at 1"))
	}
}

// Code implements wire.Coder.
func (v *GrowCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.Uint(c, &v.Partitions)
	if c.Decoding && v.Partitions > model.MaxPartitions {
		c.Fail(fmt.Errorf("%d partitions are more than %d", v.Partitions, model.MaxPartitions))
	}
}

// Code implements wire.Coder.
func (v *DropCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.Uint(c, &v.Version)
}

// Code implements wire.Coder.
func (v *MembersCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.Slice(c, &v.Leaves, func(c *wire.Codec, l *Leaving) {
		wire.String(c, &l.Member)
		wire.Uint(c, &l.Joined)
	})
	wire.Slice(c, &v.Joins, func(c *wire.Codec, j *Joining) {
		wire.String(c, &j.Member)
		c.Bool(&j.Static)
	})
	wire.Uint(c, &v.Limit)
	wire.Slice(c, &v.Lapses, codeLapse)
	wire.Slice(c, &v.Died, func(c *wire.Codec, n *uint64) { wire.Uint(c, n) })
}

// Code implements wire.Coder.
func (v *AssignCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.Uint(c, &v.Generation)
	wire.Slice(c, &v.Changes, func(c *wire.Codec, ch *Change) {
		wire.Uint(c, &ch.Partition)
		wire.String(c, &ch.Owner)
	})
}

// Code implements wire.Coder.
func (v *AckCommand) Code(c *wire.Codec) {
	wire.Slice(c, &v.Acks, func(c *wire.Codec, a *Ack) {
		wire.Uint(c, &a.ID)
		wire.String(c, &a.Member)
		wire.Uint(c, &a.Generation)
		wire.Slice(c, &a.Items, func(c *wire.Codec, i *AckItem) {
			wire.Uint(c, &i.Partition)
			wire.Uint(c, &i.Next)
			codeIntervals(c, &i.Ahead)
			c.Bool(&i.Void)
		})
	})
	wire.Uint(c, &v.Limit)
}

// Code implements wire.Coder.
func (v *SeekCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.Slice(c, &v.To, codePlace)
}

// Code implements wire.Coder.
func (v *SkipCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.Slice(c, &v.To, codePlace)
}

// Code implements wire.Coder.
func (v *LapseCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.Slice(c, &v.Lapses, codeLapse)
	v.Nack.code(c)
	wire.Slice(c, &v.Marks, func(c *wire.Codec, m *Mark) {
		wire.Uint(c, &m.Partition)
		wire.Uint(c, &m.Fence)
	})
}

func codeLapse(c *wire.Codec, l *Lapse) {
	wire.Uint(c, &l.Partition)
	wire.Uint(c, &l.Fence)
	wire.Uint(c, &l.Offset)
	wire.Uint(c, &l.Before)
	wire.Uint(c, &l.Limit)
}

func codePlace(c *wire.Codec, p *Place) {
	wire.Uint(c, &p.Partition)
	wire.Uint(c, &p.Offset)
}
