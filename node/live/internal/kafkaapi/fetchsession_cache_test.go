package kafkaapi

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// fixture is a cache with a clock.
type fixture struct {
	*fetchSessions
	now time.Time
}

func newFixture(sessions, bytes int) *fixture {
	return &fixture{fetchSessions: newFetchSessions(fetchUsage{Sessions: sessions, Bytes: bytes})}
}

func sessionRequest(id, epoch int32, partitions int) *kmsg.FetchRequest {
	req := kafkatest.Fetch("t", make([]int64, partitions)...)
	req.SessionID, req.SessionEpoch = id, epoch
	return req
}

// fetch returns the session ID and the error code of the response.
func (f *fixture) fetch(principal string, req *kmsg.FetchRequest) (int32, kafka.Code) {
	s, code := f.Begin(principal, req, f.now)
	if code != kafka.None {
		return 0, code
	}
	f.End(s, f.now)
	return s.ID, code
}

func (f *fixture) open(principal string) int32 {
	id, _ := f.fetch(principal, sessionRequest(0, 0, 1))
	return id
}

func (f *fixture) expect(t *testing.T, principal string, req *kmsg.FetchRequest, want kafka.Code) {
	t.Helper()
	if _, code := f.fetch(principal, req); code != want {
		t.Fatalf("epoch %d of %q got the code %d, want %d", req.SessionEpoch, principal, code, want)
	}
}

func TestEpochs(t *testing.T) {
	f := newFixture(10, 1<<20)
	id := f.open("")
	f.expect(t, "", sessionRequest(id, 2, 0), kafka.InvalidFetchSessionEpoch)
	f.expect(t, "", sessionRequest(id, 1, 0), kafka.None)
	f.expect(t, "", sessionRequest(id, 1, 0), kafka.InvalidFetchSessionEpoch)
	byID := sessionRequest(id, 2, 0)
	byID.Version = firstVersionByID
	f.expect(t, "", byID, kafka.FetchSessionTopicIDError)

	f.sessions[id].epoch = math.MaxInt32
	waiting, _ := f.Begin("", sessionRequest(id, math.MaxInt32, 0), f.now)
	f.expect(t, "", sessionRequest(id, 1, 0), kafka.InvalidFetchSessionEpoch)
	f.End(waiting, f.now)
	waiting, _ = f.Begin("", sessionRequest(id, 1, 0), f.now)
	f.expect(t, "", sessionRequest(id, -1, 0), kafka.None)
	f.End(waiting, f.now)
	f.expect(t, "", sessionRequest(id, 2, 0), kafka.FetchSessionIDNotFound)
}

func TestPrincipalsAreSeparate(t *testing.T) {
	f := newFixture(4, 1<<20)
	id := f.open("a")
	f.expect(t, "b", sessionRequest(id, 1, 0), kafka.FetchSessionIDNotFound)
	f.expect(t, "b", sessionRequest(id, -1, 0), kafka.None)
	f.expect(t, "a", sessionRequest(id, 1, 0), kafka.None)
	if f.open("a") == 0 || f.open("a") != 0 || f.open("b") == 0 {
		t.Error("a principal does not get exactly half of the sessions")
	}
}

// Kafka once evicted sessions that were in use, because only a change of their size counted as use (KAFKA-9137).
func TestOnlyIdleSessionsAreEvicted(t *testing.T) {
	f := newFixture(3, 1<<20)
	active, idle, abandoned := f.open(""), f.open(""), f.open("")
	f.expect(t, "", sessionRequest(active, 1, 0), kafka.None)
	f.expect(t, "", sessionRequest(idle, 1, 0), kafka.None)
	if f.open("") != 0 {
		t.Fatal("a new session was evicted")
	}
	f.now = f.now.Add(openedIdle)
	successor := f.open("")
	f.expect(t, "", sessionRequest(abandoned, 1, 0), kafka.FetchSessionIDNotFound)
	f.expect(t, "", sessionRequest(successor, 1, 0), kafka.None)
	f.expect(t, "", sessionRequest(active, 2, 0), kafka.None)

	f.now = f.now.Add(continuedIdle - time.Second)
	if f.open("") == 0 || f.open("") != 0 {
		t.Fatal("not exactly one session was evicted")
	}
	f.expect(t, "", sessionRequest(idle, 2, 0), kafka.FetchSessionIDNotFound)
	f.expect(t, "", sessionRequest(active, 3, 0), kafka.None)
	if got := f.Stats(); got.Evicted != 2 || got.Declined != 2 {
		t.Errorf("got %+v", got)
	}
}

func TestASessionCannotOutgrowTheLimits(t *testing.T) {
	f := newFixture(10, 16<<20)
	f.expect(t, "", sessionRequest(f.open(""), 1, maxPartitions+1), kafka.FetchSessionIDNotFound)
	longNames := sessionRequest(f.open(""), 1, 1000)
	longNames.Topics[0].Topic = strings.Repeat("n", 30_000)
	f.expect(t, "", longNames, kafka.FetchSessionIDNotFound)
	if got := f.Stats().fetchUsage; got != (fetchUsage{}) {
		t.Errorf("%+v is left", got)
	}
}
