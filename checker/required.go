package checker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
)

// requiredFields finds a field that a file lacks and a verdict needs. Read as zero, such a field would hide a
// violation or make one up. Whether some fields are needed shows only at the end of the file.
type requiredFields struct {
	always    error // about the first field that is needed in any history
	client    error // about the first missing client, which matters if there are several
	partition error // likewise

	hasClients    bool
	hasPartitions bool
	published     sequences
	stored        sequences

	hasGeneration map[string]bool // by subscription
	isOrdered     map[string]bool // by subscription: its acks of single offsets are judged by their cursors
	hasLog        map[partitionName]bool
}

type partitionName struct {
	topic  string
	number model.Partition
}

func newRequiredFields() *requiredFields {
	return &requiredFields{
		hasGeneration: map[string]bool{},
		isOrdered:     map[string]bool{},
		hasLog:        map[partitionName]bool{},
	}
}

// err returns the error for the file, once all lines were added.
func (r *requiredFields) err() error {
	switch {
	case r.always != nil:
		return r.always
	case r.hasPartitions && r.partition != nil:
		return fmt.Errorf("%w, and the history has several partitions", r.partition)
	case r.hasClients && r.client != nil:
		return fmt.Errorf("%w, and the history has several clients", r.client)
	}
	return cmp.Or(r.published.err(), r.stored.err())
}

// noteMissing keeps the first error of its kind.
func noteMissing(first *error, number int, path string) {
	if *first == nil {
		*first = fmt.Errorf("history line %d: field %q is missing", number, path)
	}
}

func (r *requiredFields) add(number int, l parsed) {
	for _, path := range l.absent {
		switch {
		case !r.needs(l, path):
		case path == "client":
			noteMissing(&r.client, number, path)
		case strings.HasSuffix(path, ".partition"):
			noteMissing(&r.partition, number, path)
		default:
			noteMissing(&r.always, number, path)
		}
	}
	if l.op != nil {
		r.addOperation(number, l.op)
	}
	if l.log != nil {
		r.addLog(number, l.log)
	}
}

// needs reports whether a verdict reads a field of a line.
func (r *requiredFields) needs(l parsed, path string) bool {
	op := l.op
	switch {
	case !strings.HasPrefix(path, l.kind()+".") && strings.Contains(path, "."):
		return false // the line gives that object again, as null
	case path == "log.log_start":
		isContinued := r.hasLog[partitionName{l.log.Topic, l.log.Partition}]
		beginsAtZero := l.log.HighWatermark == 0 || (len(l.log.Messages) > 0 && l.log.Messages[0].Offset == 0)
		return !isContinued && !beginsAtZero
	case op == nil, path == "call":
		return true
	case !op.maybe():
		return false
	}
	switch path {
	case "publish.partition", "publish.offset":
		return op.done()
	case "ack.next":
		return len(op.Ack.Offsets) == 0
	case "ack.cursor":
		return op.done() && (len(op.Ack.Offsets) == 0 || r.isOrdered[op.Ack.Subscription])
	case "ack.generation", "nack.generation":
		name, _ := op.subscriptionOf()
		return r.hasGeneration[name]
	case "describe.partitions.high_watermark", "describe.partitions.log_start":
		return op.done() && op.Describe.Snapshot == ""
	}
	changesNothing := op.Fetch != nil || op.Describe != nil || op.DescribeTopic != nil
	return op.done() || !changesNothing
}

func (r *requiredFields) addOperation(number int, op *Op) {
	r.hasClients = r.hasClients || op.Client != 0
	if path := r.emptyField(op); path != "" {
		noteMissing(&r.always, number, path)
	}
	if c := op.Create; c != nil && op.maybe() {
		r.hasPartitions = r.hasPartitions || c.Partitions > 1
		r.isOrdered[c.Subscription] = !c.Shared && c.DeadLetters == ""
	}
	if p := op.Publish; p != nil && op.done() && len(p.Messages) > 0 {
		r.hasPartitions = r.hasPartitions || p.Partition != 0
		r.published.add(number, "publish.sequence",
			numbered{partitionName{p.Topic, p.Partition}, p.writer()}, p.Sequence, p.Messages[0].Payload)
	}
	if p := op.Pull; p != nil && op.done() {
		r.hasPartitions = r.hasPartitions || slices.ContainsFunc(p.Messages, func(m Message) bool { return m.Partition != 0 })
		if p.Generation != 0 {
			r.hasGeneration[p.Subscription] = true
		}
	}
}

// emptyField returns a needed field that an operation lacks, of those for which zero is no value.
func (r *requiredFields) emptyField(op *Op) string {
	switch {
	case !op.done():
	case op.Pull != nil && len(op.Pull.Messages) > 0 && op.Pull.Generation == 0 && r.hasGeneration[op.Pull.Subscription]:
		return "pull.generation"
	case op.Seek != nil && len(op.Seek.Cursors) == 0:
		return "seek.cursors"
	case op.Seek != nil && op.Seek.To == TargetOffsets && len(op.Seek.Offsets) == 0:
		return "seek.offsets"
	case op.Create != nil && op.Create.Topic == "" && op.Create.Subscription == "":
		return "create.topic or create.subscription"
	case op.Delete != nil && op.Delete.Topic == "" && op.Delete.Subscription == "":
		return "delete.topic or delete.subscription"
	}
	return ""
}

func (r *requiredFields) addLog(number int, l *FinalLog) {
	name := partitionName{l.Topic, l.Partition}
	r.hasLog[name] = true
	r.hasPartitions = r.hasPartitions || l.Partition != 0
	for i := range l.Messages {
		m := &l.Messages[i]
		r.stored.add(number, "log.messages.sequence", numbered{name, m.writer()}, m.Sequence, m.Payload)
	}
}

// sequences detects a recorder that names producers but no sequences. One missing sequence is 0, since Write omits
// that value.
type sequences struct {
	hasAny  bool
	first   map[numbered]uint64 // the payload with sequence 0
	missing error
}

// numbered is a writer in one partition, where it numbers its messages.
type numbered struct {
	partition partitionName
	writer    writer
}

func (s *sequences) add(number int, path string, who numbered, sequence model.Sequence, payload uint64) {
	s.hasAny = s.hasAny || (who.writer.exists && sequence != 0)
	if s.hasAny || !who.writer.exists {
		return
	}
	if s.first == nil {
		s.first = map[numbered]uint64{}
	}
	if first, isTaken := s.first[who]; isTaken && first != payload {
		noteMissing(&s.missing, number, path)
	}
	s.first[who] = payload
}

func (s *sequences) err() error {
	if s.hasAny || s.missing == nil {
		return nil
	}
	return fmt.Errorf(`%w or always 0; omit "producer" if the producer is not idempotent`, s.missing)
}
