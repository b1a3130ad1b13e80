package kafkaapi

import (
	"sync"

	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
)

// The epochs with a meaning of their own.
const (
	shareOpeningEpoch = 0
	finalEpoch        = -1
)

var (
	errNotFound = kafka.Errorf(kafka.ShareSessionNotFound, "this node has no share session of the member")
	errEpoch    = kafka.Errorf(kafka.InvalidShareSessionEpoch, "the share session expects another epoch")

	// ErrNoRoom refuses a session, or further partitions of one.
	ErrNoRoom = kafka.Errorf(kafka.ShareSessionLimitReached,
		"the share session has too many topics or partitions, or the node has no more memory for this client")
)

// shareSessionKey identifies a session. Principal is empty if authentication is off.
type shareSessionKey struct{ Principal, Group, Member string }

// shareMemory is a session's part of a budget.
type shareMemory interface {
	Fits(bytes int) bool
	Take(bytes int) bool
	Force(bytes int)
	Trim(bytes int)
	Bytes() int
}

// shareSessions has the sessions of a node. It is safe for concurrent use, and its zero value is ready.
type shareSessions struct {
	mu       sync.Mutex
	sessions map[shareSessionKey]*shareSession
	owned    map[any]map[*shareSession]bool // by the connection that has opened them
}

// Len returns the number of sessions.
func (t *shareSessions) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.sessions)
}

// HasConsumer reports whether a consumer of any session matches.
func (t *shareSessions) HasConsumer(matches func(shareTopicID, *sharegroup.Consumer) bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.sessions {
		if s.hasConsumer(matches) {
			return true
		}
	}
	return false
}

// Open starts a session for a connection, or starts an existing one over. memory is used only for a new one.
func (t *shareSessions) Open(key shareSessionKey, connection any, memory shareMemory) (*shareSession, *kafka.Error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sessions == nil {
		t.sessions, t.owned = map[shareSessionKey]*shareSession{}, map[any]map[*shareSession]bool{}
	}
	s := t.sessions[key]
	if s == nil {
		s = &shareSession{key: key, memory: memory, topics: map[shareTopicID]*ShareTopic{}}
		if !memory.Take(s.bytes()) {
			return nil, ErrNoRoom
		}
		t.sessions[key] = s
	}
	t.disown(s)
	if t.owned[connection] == nil {
		t.owned[connection] = map[*shareSession]bool{}
	}
	t.owned[connection][s] = true
	s.connection, s.epoch = connection, 1
	s.reopen()
	return s, nil
}

func (t *shareSessions) disown(s *shareSession) {
	delete(t.owned[s.connection], s)
	if len(t.owned[s.connection]) == 0 {
		delete(t.owned, s.connection)
	}
}

// Continue returns the session of a request with any other epoch than openingEpoch. With finalEpoch it removes the
// session, which the caller must then close.
func (t *shareSessions) Continue(key shareSessionKey, epoch int32) (*shareSession, *kafka.Error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.sessions[key]
	switch {
	case epoch == shareOpeningEpoch:
		return nil, errEpoch
	case s == nil:
		return nil, errNotFound
	case epoch == finalEpoch:
		t.remove(s)
	case epoch != s.epoch:
		return nil, errEpoch
	}
	s.epoch = max(1, s.epoch+1) // it wraps to 1
	return s, nil
}

func (t *shareSessions) remove(s *shareSession) {
	t.disown(s)
	delete(t.sessions, s.key)
}

// Disconnect removes the sessions that a connection has opened. The caller must close them.
func (t *shareSessions) Disconnect(connection any) (ended []*shareSession) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for s := range t.owned[connection] {
		ended = append(ended, s)
		t.remove(s)
	}
	return ended
}
