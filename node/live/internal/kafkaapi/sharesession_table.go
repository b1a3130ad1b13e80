package kafkaapi

import (
	"sync"

	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
)

// The epochs with a meaning of their own.
const (
	ShareOpeningEpoch = 0
	FinalEpoch        = -1
)

var (
	errNotFound = kafka.Errorf(kafka.ShareSessionNotFound, "this node has no share session of the member")
	errEpoch    = kafka.Errorf(kafka.InvalidShareSessionEpoch, "the share session expects another epoch")

	// ErrNoRoom refuses a session, or further partitions of one.
	ErrNoRoom = kafka.Errorf(kafka.ShareSessionLimitReached,
		"the share session has too many topics or partitions, or the node has no more memory for this client")
)

// ShareSessionKey identifies a session. Principal is empty if authentication is off.
type ShareSessionKey struct{ Principal, Group, Member string }

// ShareMemory is a session's part of a budget.
type ShareMemory interface {
	Fits(bytes int) bool
	Take(bytes int) bool
	Force(bytes int)
	Trim(bytes int)
	Bytes() int
}

// ShareSessions has the sessions of a node. It is safe for concurrent use, and its zero value is ready.
type ShareSessions struct {
	mu       sync.Mutex
	sessions map[ShareSessionKey]*ShareSession
	owned    map[any]map[*ShareSession]bool // by the connection that has opened them
}

// Len returns the number of sessions.
func (t *ShareSessions) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.sessions)
}

// HasConsumer reports whether a consumer of any session matches.
func (t *ShareSessions) HasConsumer(matches func(ShareTopicID, *sharegroup.Consumer) bool) bool {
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
func (t *ShareSessions) Open(key ShareSessionKey, connection any, memory ShareMemory) (*ShareSession, *kafka.Error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sessions == nil {
		t.sessions, t.owned = map[ShareSessionKey]*ShareSession{}, map[any]map[*ShareSession]bool{}
	}
	s := t.sessions[key]
	if s == nil {
		s = &ShareSession{key: key, memory: memory, topics: map[ShareTopicID]*ShareTopic{}}
		if !memory.Take(s.bytes()) {
			return nil, ErrNoRoom
		}
		t.sessions[key] = s
	}
	t.disown(s)
	if t.owned[connection] == nil {
		t.owned[connection] = map[*ShareSession]bool{}
	}
	t.owned[connection][s] = true
	s.connection, s.epoch = connection, 1
	s.reopen()
	return s, nil
}

func (t *ShareSessions) disown(s *ShareSession) {
	delete(t.owned[s.connection], s)
	if len(t.owned[s.connection]) == 0 {
		delete(t.owned, s.connection)
	}
}

// Continue returns the session of a request with any other epoch than OpeningEpoch. With FinalEpoch it removes the
// session, which the caller must then close.
func (t *ShareSessions) Continue(key ShareSessionKey, epoch int32) (*ShareSession, *kafka.Error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.sessions[key]
	switch {
	case epoch == ShareOpeningEpoch:
		return nil, errEpoch
	case s == nil:
		return nil, errNotFound
	case epoch == FinalEpoch:
		t.remove(s)
	case epoch != s.epoch:
		return nil, errEpoch
	}
	s.epoch = max(1, s.epoch+1) // it wraps to 1
	return s, nil
}

func (t *ShareSessions) remove(s *ShareSession) {
	t.disown(s)
	delete(t.sessions, s.key)
}

// Disconnect removes the sessions that a connection has opened. The caller must close them.
func (t *ShareSessions) Disconnect(connection any) (ended []*ShareSession) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for s := range t.owned[connection] {
		ended = append(ended, s)
		t.remove(s)
	}
	return ended
}
