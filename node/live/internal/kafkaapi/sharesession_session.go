package kafkaapi

import (
	"bytes"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/core/model"
)

// The code in sharesession*.go keeps the sessions of Kafka's share consumers. A session has the partitions that a
// member fetches from this node, and the records that it has acquired here.
//
//	         ShareFetch, epoch 0            epoch -1, or the end of the connection that opened it
//	(none) ----------------------> open ----------------------------------------------------------> (none)
//	                               |  ^
//	                               +--+ the next epoch; or epoch 0, which forgets the partitions but not the records
//
// A session holds no permission: the gateway checks every call. It belongs to one principal, and is lost with the node.

// Approximate sizes in memory.
const (
	shareSessionBytes   = 1024
	topicBytes          = 1024
	sharePartitionBytes = 8
	runBytes            = 128
)

// The limits of one session, which bound the work of each of its fetches.
const (
	maxTopics                 = 10_000
	maxShareSessionPartitions = 100_000
)

// shareTopicID is a topic's ID in the Kafka protocol.
type shareTopicID = [16]byte

// shareSession is one member's session. It is safe for concurrent use, because a client can acknowledge on one
// connection while it fetches on another.
type shareSession struct {
	// NextLeaderCheck is the model.Mono from which a fetch looks for partitions that have moved.
	NextLeaderCheck atomic.Int64

	key shareSessionKey
	// The table's mutex guards these.
	connection any
	epoch      int32

	mu       sync.Mutex
	memory   shareMemory
	topics   map[shareTopicID]*ShareTopic
	turn     int // counts fetches, so that each topic comes first in turn
	isClosed bool
}

// ShareTopic is a session's state for one topic.
type ShareTopic struct {
	ID shareTopicID
	// Partitions ascend. The list is replaced, never changed in place.
	Partitions []model.Partition

	consumer *sharegroup.Consumer
}

// shareChange is what a request adds to the partitions of a topic, or removes from them.
type shareChange struct {
	Topic       shareTopicID
	Add, Remove []model.Partition
}

func (s *shareSession) bytes() int {
	n := shareSessionBytes + len(s.key.Group) + len(s.key.Member)
	for _, t := range s.topics {
		n += topicBytes + sharePartitionBytes*len(t.Partitions) + runBytes*t.consumer.Runs()
	}
	return n
}

func (s *shareSession) isTooLarge() bool {
	partitions := 0
	for _, t := range s.topics {
		partitions += len(t.Partitions)
	}
	return len(s.topics) > maxTopics || partitions > maxShareSessionPartitions
}

func (s *shareSession) reopen() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.topics {
		t.Partitions = nil
		t.consumer.Reopen()
	}
}

func (s *shareSession) hasConsumer(matches func(shareTopicID, *sharegroup.Consumer) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.topics {
		if matches(t.ID, t.consumer) {
			return true
		}
	}
	return false
}

// Update applies changes of distinct topics. It returns copies of the topics that have partitions, in the order in
// which to fetch them. After an error the session has no partitions.
func (s *shareSession) Update(changes []shareChange) ([]ShareTopic, *kafka.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClosed {
		return nil, errNotFound
	}
	for _, c := range changes {
		s.change(c)
	}
	// The charge may exceed the budget because of records, which must not keep the member from acknowledging them.
	if growth := s.bytes() - s.memory.Bytes(); s.isTooLarge() || (growth > 0 && !s.memory.Take(growth)) {
		for _, t := range s.topics {
			t.Partitions = nil
		}
		s.settle()
		return nil, ErrNoRoom
	}
	s.settle()
	var fetched []ShareTopic
	for _, t := range s.topics {
		if len(t.Partitions) > 0 {
			fetched = append(fetched, *t)
		}
	}
	slices.SortFunc(fetched, func(a, b ShareTopic) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	s.turn++
	first := s.turn % max(1, len(fetched))
	return slices.Concat(fetched[first:], fetched[:first]), nil
}

func (s *shareSession) change(c shareChange) {
	t := s.topics[c.Topic]
	if t == nil {
		t = &ShareTopic{ID: c.Topic, consumer: sharegroup.NewConsumer(s.key.Member)}
		s.topics[c.Topic] = t
	}
	partitions := slices.Concat(t.Partitions, c.Add)
	slices.Sort(partitions)
	removed := slices.Sorted(slices.Values(c.Remove))
	t.Partitions = slices.DeleteFunc(slices.Compact(partitions), func(p model.Partition) bool {
		_, isRemoved := slices.BinarySearch(removed, p)
		return isRemoved
	})
}

// settle forgets the topics that are no longer needed, and sets the charge to what remains.
func (s *shareSession) settle() {
	maps.DeleteFunc(s.topics, func(_ shareTopicID, t *ShareTopic) bool {
		return len(t.Partitions) == 0 && t.consumer.Runs() == 0
	})
	size := s.bytes()
	s.memory.Trim(size)
	s.memory.Force(size - s.memory.Bytes())
}

// HasRoom reports whether the budget lets the session acquire further records.
func (s *shareSession) HasRoom() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.isClosed && s.memory.Fits(runBytes)
}

// Use calls f with a topic's consumer, and reports whether it has. There is none once the session is closed, or if it
// has neither a partition nor a record of the topic.
func (s *shareSession) Use(topic shareTopicID, f func(*sharegroup.Consumer)) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.topics[topic]
	if t == nil {
		return false
	}
	before := t.consumer.Runs()
	f(t.consumer)
	s.memory.Force(runBytes * max(0, t.consumer.Runs()-before))
	return true
}

// Close returns the calls that release the session's records. See sharegroup.Consumer.Close.
func (s *shareSession) Close(now model.Mono, end sharegroup.End) (nacks []*call.Nack) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.topics {
		nacks = append(nacks, t.consumer.Close(now, end)...)
	}
	s.topics, s.isClosed = nil, true
	s.memory.Trim(0)
	return nacks
}
