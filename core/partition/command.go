package partition

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/compaction"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/internal/timeindex"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// commandVersion is a command's first byte. It must differ from the first byte
// of a batch's magic, by which an entry is told to be a batch.
const commandVersion = 1

// commandKind numbers are part of the log's format and never reused.
type commandKind uint8

const (
	cmdFence     commandKind = 1 // bar epochs of producer below epoch
	cmdConfigure commandKind = 2 // take the topic's settings over
	cmdRoll      commandKind = 3 // close the active segment at offset
	cmdTrim      commandKind = 4 // move the log start to offset
	cmdExpire    commandKind = 5 // forget producers not active for model.ProducerExpiry
	cmdCrowded   commandKind = 6 // forget those not active since, if for model.CrowdedExpiry

	// Cluster version 2.
	cmdTiered      commandKind = 7  // add a verified object
	cmdEvict       commandKind = 8  // move the local start to offset
	cmdPage        commandKind = 9  // replace objects by the page that lists them
	cmdTrimEvicted commandKind = 10 // move the log start within the evicted offsets
	cmdMerge       commandKind = 11 // shorten the segment list
	cmdImport      commandKind = 12 // start an empty partition from a backup

	// Cluster version 3.
	cmdTransfer     commandKind = 13 // close offsets and fill the outbox
	cmdSent         commandKind = 14 // empty the outbox, whose last batch has epoch
	cmdCompact      commandKind = 15 // move the start of a staging log to offset
	cmdImportOutbox commandKind = 16 // cmdImport of a backup with an outbox or deleted messages
	cmdDelete       commandKind = 25 // hide the messages below offset
	cmdCompacted    commandKind = 26 // replace messages by chunks

	// Cluster version 4.
	cmdIndexTimes  commandKind = 30 // set spans of the time index
	cmdImportTimes commandKind = 31 // cmdImportOutbox of a backup with a time index

	// Cluster version 5.
	cmdForget commandKind = 35 // forget producers, whatever the age clock shows

	// Cluster version 7.
	cmdMarkCompacted commandKind = 36 // start the retention of tombstones
	cmdShorten       commandKind = 37 // make the producers up to through idle

	// Cluster version 8; see ids.go.
	cmdIDs       commandKind = 40 // announce the IDs of the next batch
	cmdRepeats   commandKind = 41 // count a batch of nothing but repeats as sent
	cmdForgetIDs commandKind = 42 // forget the IDs below offset, and the receipts from before the log time since
)

// command is every entry but a batch. at is its log time.
type command struct {
	kind     commandKind
	at       model.Wall
	producer model.ProducerID
	epoch    model.Epoch
	settings settings
	offset   model.Offset
	since    model.Wall // by the age clock
	// untrusted: at was not the wall clock's, see logtime.
	untrusted bool

	ref    tier.Ref
	cut    tier.Cut
	backup tier.Backup
	parts  uint32

	transfer call.Transfer
	step     compaction.Step
	mark     compaction.Mark
	times    []call.TimeSpan

	producers []model.ProducerID
	through   model.ProducerID
	// keepsFences makes the producers that a command forgets leave their epochs; see idle.go.
	keepsFences bool

	// waitingEnd is dlq.WaitingEnd in a deletion by retention, and otherwise 0.
	waitingEnd model.Offset
	// unsent lists, in cmdSent, the dead letters whose copies were dropped.
	unsent []model.Offset

	// inOpenSegment lets the object of a cmdTiered end in the open segment.
	inOpenSegment bool

	ids   publishedIDs
	sent  sentBatch
	start bool // as in call.Append
}

// commandFields lists the fields that were added to released kinds of commands.
var commandFields = tagged.Within(func(m *command) *call.Transfer { return &m.transfer }, call.TransferFields(),
	tagged.List(62, call.LetterStates, compat.V8, func(m *command) *[]model.Offset { return &m.unsent },
		func(c *wire.Codec, offsets *[]model.Offset) { wire.Slice(c, offsets, wire.Uint[model.Offset]) }),
	tagged.Value(72, "the setting id_window", compat.V8,
		func(m *command) *time.Duration { return &m.settings.idWindow }, (*wire.Codec).Duration),
	tagged.Value(1, "a compaction step that leaves its tombstones unmarked", compat.V7,
		func(m *command) *bool { return &m.step.LeavesUnmarked }, (*wire.Codec).Bool),
	tagged.Value(2, "keeping the fences of expired producers", compat.V7,
		func(m *command) *bool { return &m.keepsFences }, (*wire.Codec).Bool),
	tagged.Value(50, "counting lost dead letters", compat.V7,
		func(m *command) *model.Offset { return &m.waitingEnd }, wire.Uint[model.Offset]),
	tagged.Value(70, "an object from the open segment", compat.V8,
		func(m *command) *bool { return &m.inOpenSegment }, (*wire.Codec).Bool))

// Code implements wire.Coder.
func (m *command) Code(c *wire.Codec) {
	prefix := tagged.CodePrefix(c, commandFields.Feature(m).Since)
	c.Version(commandVersion)
	wire.Uint(c, &m.kind)
	wire.Int(c, &m.at)
	c.Bool(&m.untrusted)
	switch m.kind {
	case cmdFence:
		wire.Uint(c, &m.producer)
		wire.Uint(c, &m.epoch)
	case cmdConfigure:
		codeSettings(c, &m.settings)
	case cmdTransfer:
		m.transfer.Code(c)
	case cmdCompacted:
		m.step.Code(c)
	case cmdMarkCompacted:
		m.mark.Code(c)
	case cmdSent:
		wire.Uint(c, &m.epoch)
	case cmdRoll, cmdTrim, cmdDelete, cmdEvict, cmdCompact:
		wire.Uint(c, &m.offset)
	case cmdCrowded:
		wire.Int(c, &m.since)
	case cmdTiered, cmdPage:
		tier.CodeRef(c, &m.ref)
	case cmdTrimEvicted:
		m.cut.Code(c)
	case cmdImport, cmdImportOutbox, cmdImportTimes:
		m.backup.Code(c)
	case cmdMerge:
		wire.Uint(c, &m.parts)
	case cmdIndexTimes:
		timeindex.CodeSpans(c, &m.times)
	case cmdForget:
		wire.Slice(c, &m.producers, wire.Uint[model.ProducerID])
	case cmdShorten:
		wire.Uint(c, &m.through)
	case cmdIDs:
		call.CodeIDs(c, &m.ids.fresh)
		call.CodeRepeats(c, &m.ids.repeats)
	case cmdRepeats:
		codeSentBatch(c, &m.sent)
		c.Bool(&m.start)
		call.CodeRepeats(c, &m.ids.repeats)
	case cmdForgetIDs:
		wire.Uint(c, &m.offset)
		wire.Int(c, &m.since)
	case cmdExpire:
	default:
		c.Fail(fmt.Errorf("command kind %d is unknown to this build", m.kind))
	}
	commandFields.CodeSuffix(c, m, prefix)
}

func codeSettings(c *wire.Codec, s *settings) {
	wire.Uint(c, &s.version)
	c.Duration(&s.retentionTime)
	wire.Uint(c, &s.retentionBytes)
}

func isBatch(entry []byte) bool {
	return len(entry) >= 4 && binary.LittleEndian.Uint32(entry) == batch.Magic
}

// BatchBytes returns the size of the batches in a log entry: the entry itself, or those of a transfer.
func BatchBytes(entry []byte) int {
	if isBatch(entry) {
		return len(entry)
	}
	var c command
	if len(entry) <= batch.HeaderSize || wire.Decode(entry, &c) != nil {
		return 0
	}
	return transferBytes(&c.transfer)
}

// settingsOf is what of a topic's settings goes into the log.
func settingsOf(t *model.Topic, mapVersion uint64) settings {
	s := settings{
		version:        mapVersion,
		retentionTime:  t.Retention(),
		retentionBytes: t.Settings.RetentionBytes,
	}
	if s.retentionTime <= 0 {
		s.retentionTime = model.DefaultRetention
	}
	if t.Cleanup.Policy == model.CleanupCompact {
		s.retentionBytes = 0
	}
	return s
}

// sameAs compares but for the version.
func (s settings) sameAs(o settings) bool {
	o.version = s.version
	return s == o
}

// minus is t-d without passing below the smallest moment.
func minus(t model.Wall, d time.Duration) model.Wall {
	if r := t - model.Wall(d); r < t {
		return r
	}
	return math.MinInt64
}
