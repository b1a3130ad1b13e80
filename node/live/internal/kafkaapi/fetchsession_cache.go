package kafkaapi

import (
	"container/list"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// The code in fetchsession*.go keeps Kafka's fetch sessions (KIP-227). A session remembers the partitions that a
// consumer reads, so that later requests and responses name only those that have changed.
//
// The caller brackets each Fetch request with Cache.Begin and Cache.End. In between it owns the Session, and calls
// Answer for every partition of which it has news.
//
// Sessions are only a cache. A client whose session is declined, evicted or lost with the node names all its
// partitions again. A session holds no permission: the gateway checks all its partitions in every poll.

// The epochs of a full request, which names all partitions and closes any earlier session.
const (
	openingEpoch     = 0 // it asks for a new session
	sessionlessEpoch = -1
)

// maxPartitions of a session are as many as one poll can wait for.
const maxPartitions = model.MaxPartitions

// A session can be evicted once it has been unused for this long. Evicting one that is in use would only make
// its client ask for another.
const (
	continuedIdle = 2 * time.Minute // as in Kafka
	// openedIdle applies until the first incremental request. Some programs open a session with every request.
	openedIdle = 5 * time.Second
)

// fetchUsage is an amount of sessions.
type fetchUsage struct{ Sessions, Bytes int }

func (u *fetchUsage) add(other fetchUsage) {
	u.Sessions += other.Sessions
	u.Bytes += other.Bytes
}

func (u fetchUsage) hasRoom(more, limit fetchUsage) bool {
	u.add(more)
	return u.Sessions <= limit.Sessions && u.Bytes <= limit.Bytes
}

// fetchSessionStats describe a cache.
type fetchSessionStats struct {
	fetchUsage
	Evicted  int // to make room, or because they outgrew it
	Declined int // for lack of room
}

// fetchSessions has the sessions of a node. It is safe for concurrent use.
type fetchSessions struct {
	limit fetchUsage

	mu       sync.Mutex
	sessions map[int32]*fetchSession
	owners   map[string]*owner
	stats    fetchSessionStats
}

// owner is a principal that has sessions.
type owner struct {
	principal         string
	used              fetchUsage
	opened, continued queue
}

// queue has sessions in the order of their last use.
type queue struct {
	list.List
	idle time.Duration
}

// newFetchSessions returns an empty cache. A principal can use half of the limit.
func newFetchSessions(limit fetchUsage) *fetchSessions {
	return &fetchSessions{limit: limit, sessions: map[int32]*fetchSession{}, owners: map[string]*owner{}}
}

// Stats returns the cache's usage and counters.
func (c *fetchSessions) Stats() fetchSessionStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stats
}

// Begin returns the partitions of a request, or else the error code of its response. principal is empty if
// authentication is off.
func (c *fetchSessions) Begin(principal string, req *kmsg.FetchRequest, now time.Time) (*fetchSession, kafka.Code) {
	if req.SessionEpoch != openingEpoch && req.SessionEpoch != sessionlessEpoch {
		return c.resume(principal, req, now)
	}
	if req.SessionID != 0 {
		c.close(principal, req.SessionID)
	}
	s := newSession(req)
	if req.SessionEpoch == openingEpoch && s.buildIndex() {
		c.open(principal, s, now)
	}
	return s, kafka.None
}

// End lets the next request use a session.
func (c *fetchSessions) End(s *fetchSession, now time.Time) {
	if s.ID == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.busy = false
	if s.owner != nil {
		s.touch(s.queue, now)
	}
}

// find does not tell another principal's session from a missing one.
func (c *fetchSessions) find(principal string, id int32) *fetchSession {
	if s := c.sessions[id]; s != nil && s.owner.principal == principal {
		return s
	}
	return nil
}

func (c *fetchSessions) close(principal string, id int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.find(principal, id); s != nil {
		c.remove(s)
	}
}

// open gives s an ID if there is room for it.
func (c *fetchSessions) open(principal string, s *fetchSession, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	need := fetchUsage{Sessions: 1, Bytes: s.bytes()}
	if len(s.Partitions) > maxPartitions || !c.makeRoom(principal, need, now) {
		c.stats.Declined++
		return
	}
	for s.ID == 0 || c.sessions[s.ID] != nil {
		s.ID = rand.Int32()
	}
	c.sessions[s.ID] = s
	if c.owners[principal] == nil {
		c.owners[principal] = &owner{principal: principal,
			opened: queue{idle: openedIdle}, continued: queue{idle: continuedIdle}}
	}
	s.owner, s.epoch, s.busy = c.owners[principal], 1, true
	c.charge(s, need)
	s.touch(&s.owner.opened, now)
}

func (c *fetchSessions) resume(principal string, req *kmsg.FetchRequest, now time.Time) (*fetchSession, kafka.Code) {
	s, code := c.acquire(principal, req, now)
	if code != kafka.None {
		return nil, code
	}
	s.update(req) // without the mutex, because a request can name thousands of partitions

	c.mu.Lock()
	defer c.mu.Unlock()
	growth := fetchUsage{Bytes: s.bytes() - s.charged}
	switch {
	case s.owner == nil: // another request has closed it
		return nil, kafka.FetchSessionIDNotFound
	case len(s.Partitions) == 0: // as in Kafka, the response's ID tells the client that the session has ended
		c.remove(s)
		last := newSession(req) // it has partitions only if the request has both named and forgotten them
		last.Incremental = true
		return last, kafka.None
	case len(s.Partitions) > maxPartitions || !c.makeRoom(principal, growth, now):
		c.remove(s)
		c.stats.Evicted++
		return nil, kafka.FetchSessionIDNotFound
	}
	c.charge(s, growth)
	return s, kafka.None
}

// acquire checks an incremental request, and marks its session as busy.
func (c *fetchSessions) acquire(principal string, req *kmsg.FetchRequest, now time.Time) (*fetchSession, kafka.Code) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.find(principal, req.SessionID)
	switch {
	case s == nil:
		return nil, kafka.FetchSessionIDNotFound
	case s.epoch != req.SessionEpoch || s.busy: // a client cannot know the next epoch before it has the response
		return nil, kafka.InvalidFetchSessionEpoch
	case s.ByID != (req.Version >= firstVersionByID):
		return nil, kafka.FetchSessionTopicIDError
	}
	s.epoch = s.epoch%math.MaxInt32 + 1
	s.busy = true
	s.touch(&s.owner.continued, now)
	return s, kafka.None
}

// touch moves s to the end of a queue.
func (s *fetchSession) touch(q *queue, now time.Time) {
	s.lastUsed = now
	if s.queue == q {
		q.MoveToBack(s.element)
		return
	}
	if s.queue != nil {
		s.queue.Remove(s.element)
	}
	s.queue, s.element = q, q.PushBack(s)
}

func (c *fetchSessions) charge(s *fetchSession, change fetchUsage) {
	s.charged += change.Bytes
	s.owner.used.add(change)
	c.stats.add(change)
}

func (c *fetchSessions) remove(s *fetchSession) {
	c.charge(s, fetchUsage{Sessions: -1, Bytes: -s.charged})
	s.queue.Remove(s.element)
	delete(c.sessions, s.ID)
	if s.owner.used.Sessions == 0 {
		delete(c.owners, s.owner.principal)
	}
	s.owner = nil
}

// makeRoom evicts idle sessions until a principal can have more, and reports whether it can.
func (c *fetchSessions) makeRoom(principal string, more fetchUsage, now time.Time) bool {
	share := c.limit
	if principal != "" {
		share = fetchUsage{Sessions: c.limit.Sessions / 2, Bytes: c.limit.Bytes / 2}
	}
	if !(fetchUsage{}).hasRoom(more, share) {
		return false
	}
	if o := c.owners[principal]; o != nil {
		for !o.used.hasRoom(more, share) {
			if !c.evictFrom(o, now) {
				return false
			}
		}
	}
	if c.stats.hasRoom(more, c.limit) {
		return true
	}
	for _, o := range c.owners {
		for c.evictFrom(o, now) {
			if c.stats.hasRoom(more, c.limit) {
				return true
			}
		}
	}
	return false
}

// evictFrom removes one of an owner's sessions, and reports whether any was idle.
func (c *fetchSessions) evictFrom(o *owner, now time.Time) bool {
	for _, q := range []*queue{&o.opened, &o.continued} {
		if q.Len() == 0 {
			continue
		}
		if oldest := q.Front().Value.(*fetchSession); now.Sub(oldest.lastUsed) >= q.idle {
			c.remove(oldest)
			c.stats.Evicted++
			return true
		}
	}
	return false
}
