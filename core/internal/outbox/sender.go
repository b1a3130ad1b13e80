package outbox

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	maxInFlight = 64 // appends
	retryPause  = 100 * time.Millisecond
	// stalledAfter is longer than an election.
	stalledAfter = 10 * time.Second
)

type progress uint8

const (
	unsent progress = iota
	inFlight
	finished
)

// TargetStatus is what a catalog says about the destination of a replicated copy.
type TargetStatus uint8

// The values of TargetStatus.
const (
	TargetFound   TargetStatus = iota
	TargetUnknown              // the catalog is too old to tell
	TargetDeleted              // or missing from a restored catalog
)

// Resolve returns the group of a partition that existed in the catalog version since.
func Resolve(c call.Catalog, id model.TopicID, p model.Partition, since uint64) (model.GroupID, TargetStatus) {
	if t, ok := c.TopicByID(id); ok && int(p) < len(t.Partitions) {
		return t.Partitions[p], TargetFound
	}
	if c.Version() < since {
		return 0, TargetUnknown
	}
	return 0, TargetDeleted
}

// Sender is a leader's work on the batches of one transfer.
type Sender struct {
	// Dropped is set if a batch was discarded because its topic was deleted.
	Dropped bool
	// Unsent lists the dead letters whose copies were in such batches.
	Unsent []model.Offset

	state    State // without its sets
	producer model.ProducerID
	wake     func()
	progress []progress
	began    model.Mono
	retryAt  model.Mono
	failures []failure // the last one of each batch
}

type failure struct {
	text     string
	diskFull bool // no election ends it
}

// NewSender starts on a state's batches. It calls wake when Advance has something to do.
func NewSender(now model.Mono, source model.GroupID, s *State, wake func()) *Sender {
	state := State{Batches: s.Batches, Epoch: s.Epoch, Catalog: s.Catalog, Letters: Letters{Sending: s.Letters.Sending}}
	return &Sender{state: state, producer: Producer(source),
		wake: wake, progress: make([]progress, len(s.Batches)), began: now, failures: make([]failure, len(s.Batches))}
}

// Advance sends the batches that can be sent. It reports whether all are finished, and otherwise
// when to call it again at the latest.
func (s *Sender) Advance(h group.Host) (done bool, next model.Mono) {
	if h.Now() < s.retryAt {
		return false, s.retryAt
	}
	// A partition gets one batch at a time. If a later epoch arrived first, it would fence a batch that is not stored.
	busy := map[Destination]bool{}
	for i := 0; i < len(s.progress) && len(busy) < maxInFlight; i++ {
		to := Destination{Topic: s.state.Batches[i].Topic, Partition: s.state.Batches[i].Partition}
		if s.progress[i] == unsent && !busy[to] {
			s.send(h, i)
		}
		if s.progress[i] != finished {
			busy[to] = true
		}
	}
	if h.Now() < s.retryAt { // a send has just failed
		return false, s.retryAt
	}
	return len(busy) == 0, model.Never
}

func (s *Sender) send(h group.Host, i int) {
	out := &s.state.Batches[i]
	target, status := Resolve(h.Catalog(), out.Topic, out.Partition, s.state.Catalog)
	switch status {
	case TargetUnknown:
		s.failures[i] = failure{text: "this node's metadata is behind"}
		s.retryAt = h.Now().Add(retryPause)
		return
	case TargetDeleted:
		s.progress[i] = finished
		s.drop(out)
		return
	case TargetFound:
	}
	s.progress[i] = inFlight
	// The epoch follows from replicated state alone, so the target recognizes a batch that a new leader repeats.
	laterBatches := len(s.progress) - 1 - i
	epoch := s.state.Epoch - model.Epoch(laterBatches)
	req := &call.Append{Batch: batch.View(out.Batch).WithProducer(s.producer, epoch), Start: true}
	h.AskThen(target, req, func(_ call.Response, err *model.Error) {
		// FENCED means that the target has a later batch, which was sent only after this one was stored.
		stored := err == nil || err.Reason == model.ReasonFenced
		if stored {
			s.progress[i] = finished
		} else {
			s.progress[i] = unsent
			s.retryAt = h.Now().Add(retryPause)
			s.failures[i] = failure{text: fmt.Sprintf("partition %d: %s", out.Partition, err.Message),
				diskFull: err.Reason == model.ReasonDiskFull}
		}
		s.wake()
	})
}

// drop discards a batch whose topic was deleted.
func (s *Sender) drop(out *call.Outgoing) {
	s.Dropped = true
	for _, letter := range s.state.Letters.Sending {
		if letter.Topic == out.Topic && letter.Partition == out.Partition && !slices.Contains(s.Unsent, letter.Offset) {
			s.Unsent = append(s.Unsent, letter.Offset)
		}
	}
}

// Age returns how long this leader has been sending the batches.
func (s *Sender) Age(now model.Mono) time.Duration { return now.Sub(s.began) }

// Problem returns why the batches are not stored, if a disk is full or it takes unusually long, or "".
func (s *Sender) Problem(now model.Mono) string {
	cause := ""
	for i, f := range s.failures {
		if s.progress[i] == finished {
			continue
		}
		if f.diskFull {
			return "the target topic accepts no messages: " + f.text
		}
		cause = cmp.Or(cause, f.text)
	}
	if s.Age(now) < stalledAfter {
		return ""
	}
	return fmt.Sprintf("the target topic has not accepted messages for %v: %s",
		s.Age(now).Round(time.Second), cmp.Or(cause, "no response"))
}
