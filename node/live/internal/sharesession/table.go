package sharesession

import (
	"sync"

	"github.com/tapedeck/tapedeck/internal/kafka"
	"github.com/tapedeck/tapedeck/internal/sharegroup"
)

// The epochs with a meaning of their own.
const (
	OpeningEpoch = 0
	FinalEpoch   = -1
)

var (
	errNotFound = kafka.Errorf(kafka.ShareSessionNotFound, "this node has no share session of the member")
	errEpoch    = kafka.Errorf(kafka.InvalidShareSessionEpoch, "the share session expects another epoch")

	// ErrNoRoom refuses a session, or further partitions of one.
	ErrNoRoom = kafka.Errorf(kafka.ShareSessionLimitReached,
		"the share session has too many topics or partitions, or the node has no more memory for this client")
)

// Key identifies a session. Principal is empty if authentication is off.
type Key struct{ Principal, Group, Member string }

// Memory is a session's part of a budget.
type Memory interface {
	Fits(bytes int) bool
	Take(bytes int) bool
	Force(bytes int)
	Trim(bytes int)
	Bytes() int
}

// Table has the sessions of a node. It is safe for concurrent use, and its zero value is ready.
type Table struct {
	mu       sync.Mutex
	sessions map[Key]*Session
	owned    map[any]map[*Session]bool // by the connection that has opened them
}

// Len returns the number of sessions.
func (t *Table) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.sessions)
}

// HasConsumer reports whether a consumer of any session matches.
func (t *Table) HasConsumer(matches func(TopicID, *sharegroup.Consumer) bool) bool {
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
func (t *Table) Open(key Key, connection any, memory Memory) (*Session, *kafka.Error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sessions == nil {
		t.sessions, t.owned = map[Key]*Session{}, map[any]map[*Session]bool{}
	}
	s := t.sessions[key]
	if s == nil {
		s = &Session{key: key, memory: memory, topics: map[TopicID]*Topic{}}
		if !memory.Take(s.bytes()) {
			return nil, ErrNoRoom
		}
		t.sessions[key] = s
	}
	t.disown(s)
	if t.owned[connection] == nil {
		t.owned[connection] = map[*Session]bool{}
	}
	t.owned[connection][s] = true
	s.connection, s.epoch = connection, 1
	s.reopen()
	return s, nil
}

func (t *Table) disown(s *Session) {
	delete(t.owned[s.connection], s)
	if len(t.owned[s.connection]) == 0 {
		delete(t.owned, s.connection)
	}
}

// Continue returns the session of a request with any other epoch than OpeningEpoch. With FinalEpoch it removes the
// session, which the caller must then close.
func (t *Table) Continue(key Key, epoch int32) (*Session, *kafka.Error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.sessions[key]
	switch {
	case epoch == OpeningEpoch:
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

func (t *Table) remove(s *Session) {
	t.disown(s)
	delete(t.sessions, s.key)
}

// Disconnect removes the sessions that a connection has opened. The caller must close them.
func (t *Table) Disconnect(connection any) (ended []*Session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for s := range t.owned[connection] {
		ended = append(ended, s)
		t.remove(s)
	}
	return ended
}
