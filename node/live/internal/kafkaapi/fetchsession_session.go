package kafkaapi

import (
	"container/list"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// firstVersionByID is the first version of Fetch that gives topics by their IDs.
const firstVersionByID = 13

// The memory that a session is charged, apart from its topic names.
const sessionBytes, partitionBytes = 1024, 320

// fetchKey is a partition as a request gives it, with the name of its topic or the ID.
type fetchKey struct {
	Topic     string
	TopicID   [16]byte
	Partition int32
}

// FetchPartition is what the client has last asked of a partition.
type FetchPartition struct {
	fetchKey
	LeaderEpoch int32
	MaxBytes    int32
	// Turn orders the partitions of a response, lowest first. One that returns records moves to the end, so
	// that a limit on the response's size starves none.
	Turn uint64

	offset   model.Offset
	answered bool // the client has the bounds in its position's Known
}

// fetchSession is the partitions of a Fetch request.
type fetchSession struct {
	ID          int32 // 0: it ends with the request
	Incremental bool  // the response leaves out the partitions without news
	ByID        bool  // the keys have topic IDs
	// Partitions of a full request are in its order. They can repeat only if ID is 0.
	Partitions []FetchPartition
	// Positions has the poll's position for each of Partitions. With ByID, the caller fills in their topics.
	// It may also change a position that it then passes to Answer.
	Positions []call.Position

	index     map[fetchKey]int // in Partitions
	nameBytes int
	lastTurn  uint64

	// The cache's mutex guards the rest.
	owner    *owner // nil unless it is in the cache
	queue    *queue
	element  *list.Element // in queue
	epoch    int32         // of the next request
	busy     bool
	charged  int
	lastUsed time.Time
}

// newSession returns the partitions of a full request.
func newSession(req *kmsg.FetchRequest) *fetchSession {
	count := 0
	for i := range req.Topics {
		count += len(req.Topics[i].Partitions)
	}
	s := &fetchSession{ByID: req.Version >= firstVersionByID,
		Partitions: make([]FetchPartition, 0, count), Positions: make([]call.Position, 0, count)}
	for _, t := range req.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			s.set(s.add(fetchKey{t.Topic, t.TopicID, p.Partition}), p)
		}
	}
	return s
}

// buildIndex reports whether the partitions are distinct.
func (s *fetchSession) buildIndex() bool {
	s.index = make(map[fetchKey]int, len(s.Partitions))
	for i := range s.Partitions {
		s.index[s.Partitions[i].fetchKey] = i
	}
	return len(s.index) == len(s.Partitions)
}

// update applies an incremental request.
func (s *fetchSession) update(req *kmsg.FetchRequest) {
	s.Incremental = true
	for _, t := range req.Topics {
		for i := range t.Partitions {
			key := fetchKey{t.Topic, t.TopicID, t.Partitions[i].Partition}
			at, found := s.index[key]
			if !found {
				at = s.add(key)
				s.index[key] = at
			}
			s.set(at, &t.Partitions[i])
		}
	}
	for _, t := range req.ForgottenTopics {
		for _, partition := range t.Partitions {
			s.forget(fetchKey{t.Topic, t.TopicID, partition})
		}
	}
}

func (s *fetchSession) add(key fetchKey) (at int) {
	s.lastTurn++
	s.nameBytes += len(key.Topic)
	s.Partitions = append(s.Partitions, FetchPartition{fetchKey: key, Turn: s.lastTurn})
	s.Positions = append(s.Positions, call.Position{Topic: key.Topic, Partition: model.Partition(key.Partition),
		Locate: call.Locate{Where: model.Start{Kind: model.StartLatest}}})
	return len(s.Partitions) - 1
}

func (s *fetchSession) set(at int, asked *kmsg.FetchRequestTopicPartition) {
	p, position := &s.Partitions[at], &s.Positions[at]
	if asked.CurrentLeaderEpoch != p.LeaderEpoch {
		position.Known.Topic = 0 // the poll then reports the partition, and the caller checks the new epoch
	}
	p.LeaderEpoch, p.MaxBytes = asked.CurrentLeaderEpoch, asked.PartitionMaxBytes
	p.offset = model.Offset(asked.FetchOffset)
	position.Offset = p.offset
}

func (s *fetchSession) forget(key fetchKey) {
	at, found := s.index[key]
	if !found {
		return
	}
	last := len(s.Partitions) - 1
	s.Partitions[at], s.Positions[at] = s.Partitions[last], s.Positions[last]
	s.index[s.Partitions[at].fetchKey] = at
	delete(s.index, key)
	s.Partitions[last], s.Positions[last] = FetchPartition{}, call.Position{}
	s.Partitions, s.Positions = s.Partitions[:last], s.Positions[:last]
	s.nameBytes -= len(key.Topic)
}

// bytes counts the capacity, because forgetting partitions does not free it.
func (s *fetchSession) bytes() int {
	return sessionBytes + cap(s.Partitions)*partitionBytes + s.nameBytes
}

// fetchOutcome is what a fetch has found in a partition.
type fetchOutcome struct {
	Log        call.KnownLog // zero if the partition has failed or was too slow
	Failed     bool
	HasRecords bool
}

// Answer records a partition's outcome, and reports whether the response must have it. Call it in the order of Turn.
func (s *fetchSession) Answer(at int, outcome fetchOutcome) bool {
	p, position := &s.Partitions[at], &s.Positions[at]
	// The offset is the client's to advance. It may discard the records.
	position.Offset = p.offset
	if !s.ByID {
		position.TopicID = 0 // the name may get a new owner
	}
	if outcome.Failed {
		// The next poll finds the error again, or else the client learns that it has ended.
		p.answered, position.Known = false, call.KnownLog{}
		return true
	}
	if wasSlow := outcome.Log.Topic == 0; wasSlow {
		return !s.Incremental
	}
	hasOtherBounds := outcome.Log.Start != position.Known.Start || outcome.Log.End != position.Known.End
	isNews := !p.answered || hasOtherBounds || outcome.HasRecords
	p.answered, position.Known = true, outcome.Log
	if outcome.HasRecords && s.Incremental {
		s.lastTurn++
		p.Turn = s.lastTurn
	}
	return isNews
}
