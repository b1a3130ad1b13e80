package tier

import (
	"bytes"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

const (
	testGroup     = model.FirstPartitionGroup
	objectBatches = 256
)

// harness runs a Service on a log in which batch i has offset i and time 10*i, and fills one block.
type harness struct {
	*Service
	t          *testing.T
	store      *simstore.Store
	log        Log
	now        model.Mono
	pending    []func()
	roundTrips int

	ageDistance model.Wall // by which the age clock is behind the append times
}

func testBatch(o model.Offset) batch.View {
	v := batch.Encode([]batch.Message{{Payload: make([]byte, 900)}}, batch.Options{})
	v.Stamp(o, model.Wall(10*o))
	return v
}

// segmentsOf reads from files of n batches each.
func segmentsOf(n model.Offset) Segments {
	return func(o model.Offset, _ int) (data []byte, _ error) {
		for end := o - o%n + n; o < end; o++ {
			data = append(data, testBatch(o)...)
		}
		return data, nil
	}
}

func newHarness(t *testing.T, objects int) *harness {
	h := &harness{t: t, store: simstore.New(), ageDistance: 3}
	h.start(1)
	h.uploadObjects(0, model.Offset(objects))
	return h
}

// start replaces the service by one of the given cluster.
func (h *harness) start(cluster uint64) {
	h.Service = New(Config{CacheBytes: 512 << 10, BlockBytes: 1 << 10, ObjectBytes: 1 << 20, Interval: time.Second,
		Now: func() model.Mono { return h.now }, Note: func(string) {}, Info: func(string) {},
		Start: func(id uint64, _ model.GroupID, job Job) {
			h.pending = append(h.pending, func() {
				result, err := job(h.store, segmentsOf(7))
				h.Done(id, result, err)
			})
		}})
	h.Check(cluster, model.Tiering{}, true)
	h.drain()
}

// uploadObjects appends the objects with the numbers [from, to) to the log.
func (h *harness) uploadObjects(from, to model.Offset) {
	add := func(apply func(Ref)) func(Ref, error) {
		return func(r Ref, err error) {
			if err != nil {
				h.t.Fatal(err)
			}
			apply(r)
		}
	}
	for i := from; i < to; i++ {
		end := (i + 1) * objectBatches
		aged := testBatch(end-1).AppendTime() - h.ageDistance
		h.Upload(Upload{Group: testGroup, Base: i * objectBatches, End: end, LastAged: aged,
			Canceled: func() bool { return false }}, add(h.log.Append))
		for h.drain(); h.log.FullPage(3) != nil; h.drain() {
			h.UploadPage(testGroup, h.log.FullPage(3), 0, add(h.log.Replace))
		}
	}
	h.store.Gets, h.roundTrips = 0, 0
}

// roundTrip completes the requests that are in progress.
func (h *harness) roundTrip() {
	jobs := h.pending
	if len(jobs) == 0 {
		h.t.Fatal("no request is in progress")
	}
	h.pending = nil
	h.roundTrips++
	for _, job := range jobs {
		if job(); h.Stats.CacheBytes > h.CacheBytes {
			h.t.Fatalf("the cache holds %d of %d bytes", h.Stats.CacheBytes, h.CacheBytes)
		}
	}
}

func (h *harness) drain() {
	for len(h.pending) > 0 {
		h.roundTrip()
	}
}

func (h *harness) read(q Query) (data []byte, err *model.Error) {
	q.Group, q.Log = testGroup, &h.log
	done := false
	for h.Read(q, func(d []byte, e *model.Error) { data, err, done = d, e, true }); !done; {
		h.roundTrip()
	}
	return data, err
}

// replay reads at an offset with read-ahead, checks the result and returns the next offset.
func (h *harness) replay(o model.Offset, maxBytes int) model.Offset {
	data, failure := h.read(Query{From: AtOffset(o), MaxBytes: maxBytes, Limit: h.log.End()})
	views, err := batch.Split(data)
	if failure != nil || err != nil || len(views) == 0 {
		h.t.Fatalf("offset %d: %d batches, %v, %v", o, len(views), failure, err)
	}
	for _, v := range views {
		if !bytes.Equal(v, testBatch(o)) {
			h.t.Fatalf("got the batch at %d instead of %d", v.Base(), o)
		}
		o++
	}
	return o
}

func TestObjectDoesNotDependOnFiles(t *testing.T) {
	var want []byte
	for _, fileBatches := range []model.Offset{1, 3, 100} {
		l := &layout{ref: Ref{Base: 2, End: 2}}
		if err := l.scan(segmentsOf(fileBatches), 20, 3000, 10_500); err != nil || l.ref.End != 12 {
			t.Fatalf("the object ends at %d: %v", l.ref.End, err)
		}
		b := &body{layout: l, local: segmentsOf(fileBatches)}
		for range 2 { // a store may rewind the body
			got, err := io.ReadAll(io.NewSectionReader(b, 0, l.size()))
			if err != nil || want != nil && !bytes.Equal(got, want) {
				t.Fatalf("files of %d batches give other bytes: %v", fileBatches, err)
			}
			want = got
		}
	}
}

func TestColdTimeSeekTakesFourRequests(t *testing.T) {
	h := newHarness(t, 28)
	data, err := h.read(Query{From: Position{Time: 30_005}})
	if h.drain(); err != nil || !bytes.Equal(data, testBatch(3001)) || h.store.Gets != 4 {
		t.Fatalf("%d requests, %d bytes, error %v", h.store.Gets, len(data), err)
	}
}

func TestReplayReadsAhead(t *testing.T) {
	h := newHarness(t, 20)
	for o := model.Offset(0); o < h.log.End(); {
		o = h.replay(o, 4<<10)
	}
	ideal := 20 * objectBatches / requestBlocks
	t.Logf("%d requests in %d round trips", h.store.Gets, h.roundTrips)
	if h.store.Gets > ideal*5/4 || h.roundTrips > ideal/7 {
		t.Fatalf("too many for %d full requests", ideal)
	}
}

func TestStreamsDoNotEvictEachOther(t *testing.T) {
	const streams = 12
	h := newHarness(t, streams)
	for o := range model.Offset(objectBatches - 1) {
		for s := range model.Offset(streams) {
			h.replay(s*objectBatches+o, 1)
		}
	}
	if h.store.Gets > streams*objectBatches/3 {
		t.Fatalf("%d requests for %d blocks", h.store.Gets, streams*objectBatches)
	}
}

func TestDownloadIsSharedAndOutlivesItsReaders(t *testing.T) {
	h := newHarness(t, 1)
	failed := 0
	for range 10 {
		h.Read(Query{Group: testGroup, Log: &h.log, From: AtOffset(5)}, func(_ []byte, err *model.Error) {
			if err != nil && err.Retryable() {
				failed++
			}
		})
	}
	h.roundTrip()
	h.now = h.Next()
	h.Tick()
	h.drain()
	if _, err := h.read(Query{From: AtOffset(5)}); err != nil || failed != 10 || h.store.Gets != 2 {
		t.Fatalf("%d readers timed out, %d requests, error %v", failed, h.store.Gets, err)
	}
}

func TestReadsAreRetriedRarelyDuringAnOutage(t *testing.T) {
	h := newHarness(t, 1)
	h.store.Inject = func(f simstore.Fault) bool { return f == simstore.Failure }
	if _, err := h.read(Query{From: AtOffset(5)}); err == nil || err.RetryAfter != laterWait {
		t.Errorf("a single failure: %+v", err)
	}
	h.Check(h.Cluster, model.Tiering{Marked: true}, false)
	h.drain()
	if _, err := h.read(Query{From: AtOffset(5)}); err == nil || err.RetryAfter != outageRetryAfter {
		t.Errorf("after a failed health check: %+v", err)
	}
}

func TestOnlyLastingDamageIsDataLoss(t *testing.T) {
	always := func(fault simstore.Fault) func(*simstore.Store, string) {
		return func(s *simstore.Store, _ string) { s.Inject = func(f simstore.Fault) bool { return f == fault } }
	}
	for name, c := range map[string]struct {
		damage func(*simstore.Store, string)
		want   model.Code
	}{
		"missing":            {(*simstore.Store).Lose, model.DataLoss},
		"corrupt":            {(*simstore.Store).Corrupt, model.DataLoss},
		"corrupt in transit": {always(simstore.CorruptRead), model.Unavailable},
		"short":              {always(simstore.ShortRead), model.Unavailable},
		"outage":             {always(simstore.Failure), model.Unavailable},
	} {
		h := newHarness(t, 1)
		key := h.log.Refs[0].Key(testGroup)
		c.damage(h.store, key)
		_, err := h.read(Query{From: AtOffset(objectBatches / 2), MaxBytes: 16 << 10})
		if err == nil || err.Code != c.want || !strings.Contains(err.Message, key) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestWrongStoreIsNotUsed(t *testing.T) {
	h := newHarness(t, 1)
	h.store, h.now = simstore.New(), h.now.Add(h.Interval)
	h.Check(1, model.Tiering{Marked: true}, true)
	h.drain()
	_, err := h.read(Query{From: AtOffset(0)})
	if h.Ready() || err == nil || !err.Retryable() || !strings.Contains(err.Message, "--object-store") {
		t.Fatalf("ready: %t, error %v", h.Ready(), err)
	}
}

func TestTrimWithinPages(t *testing.T) {
	h, r := newHarness(t, 23), rand.New(rand.NewPCG(1, 1))
	whole := h.log
	for range 50 {
		h.log = whole
		for bound := model.Offset(objectBatches); !h.log.Empty(); {
			if h.log.Start == bound {
				bound += objectBatches * model.Offset(1+r.IntN(7))
			}
			h.FindCut(testGroup, h.log, func(c Cut) bool { return c.To <= bound }, func(c Cut, err error) {
				if err != nil || c.To > bound || c.To <= h.log.Start {
					t.Fatalf("cut %+v for bound %d: %v", c, bound, err)
				}
				h.log.Trim(c)
			})
			h.drain()
			left := uint64(whole.End()-h.log.Start) * uint64(len(testBatch(0)))
			if !h.log.Empty() && (h.log.Bytes() != left || h.log.StartTime != model.Wall(10*h.log.Start)) {
				t.Fatalf("start %d has time %d and %d bytes, want %d", h.log.Start, h.log.StartTime, h.log.Bytes(), left)
			}
		}
	}
}

// A year at 50 MB/s is 23.5 million objects. They are added as full pages to keep the test fast.
func TestLogStaysSmallForAYear(t *testing.T) {
	const perPage, messages = 256, 256 << 16
	ref := Ref{Cluster: 1 << 63, Level: 1, FirstTime: 1 << 61, LastTime: 1 << 61, LastAged: 1 << 61,
		Bytes: 1 << 42, Hash: 1 << 63}
	var l Log
	most := 0
	for range 23_500_000 / perPage {
		ref.Base, ref.End = ref.End, ref.End+messages
		l.Append(ref)
		most = max(most, len(l.Refs)+perPage)
		if refs := l.FullPage(perPage); refs != nil {
			page := ref
			page.Level, page.Base = 2, refs[0].Base
			l.Replace(page)
		}
	}
	size := len(wire.Encode(&l)) * most / len(l.Refs)
	if t.Logf("at most %d entries and %d bytes", most, size); most >= 900 || size > 64<<10 {
		t.Fatal("the log is too large")
	}
}
