package timeindex

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// fakeLog is a partition and the host of its lookups. A read returns one batch, and each call takes a millisecond.
type fakeLog struct {
	catalog     grouptest.Catalog
	service     Service
	index       Index
	batches     []batch.View
	start, next model.Offset
	largeBytes  uint64

	now   model.Mono
	calls []func()
	reads int
	ended bool
}

func newLog() *fakeLog {
	return &fakeLog{largeBytes: math.MaxUint64}
}

func (f *fakeLog) Now() model.Mono       { return f.now }
func (f *fakeLog) Catalog() call.Catalog { return &f.catalog }
func (f *fakeLog) Ended() bool           { return f.ended }

func (f *fakeLog) Submit(j *work.Job) {
	j.Run()
	j.Done()
}

func (f *fakeLog) Ask(req call.Request, then func(call.Response, *model.Error)) {
	f.calls = append(f.calls, func() { then(f.respond(req), nil) })
}

func (f *fakeLog) respond(req call.Request) call.Response {
	switch req := req.(type) {
	case *call.Locate:
		found := &call.Located{Offset: f.next, LogStart: f.start, HighWatermark: f.next}
		i := slices.IndexFunc(f.batches, func(v batch.View) bool { return v.AppendTime() >= req.Where.Time })
		if req.Where.Kind == model.StartTime && i >= 0 {
			found.Offset = f.batches[i].Base()
		}
		return found
	case *call.FindTimeSpan:
		return f.index.Find(req, f.start, f.largeBytes)
	case *call.IndexTimeSpans:
		f.index.Set(req.Spans, f.start, f.next)
	case *call.Read:
		f.reads++
		i := slices.IndexFunc(f.batches, func(v batch.View) bool { return v.Next() > req.Offset })
		return &call.ReadResult{Run: f.batches[i]}
	}
	return &call.Done{}
}

// add appends a batch, whose append time in milliseconds is its offset plus one.
func (f *fakeLog) add(bounded, startsSegment bool, messages ...batch.Message) {
	var flags batch.StampFlags
	if bounded {
		flags = batch.TimesOf(messages)
	}
	v := batch.Encode(messages, batch.Options{})
	v.StampWith(f.next, kafka.Wall(int64(f.next)+1), flags)
	f.batches = append(f.batches, v)
	f.next = v.Next()
	f.index.Append(v, startsSegment)
}

func (f *fakeLog) step() {
	next := f.calls[0]
	f.calls = f.calls[1:]
	f.now = f.now.Add(time.Millisecond)
	next()
}

func (f *fakeLog) lookUp(target Target, timeout time.Duration) (offset model.Offset, err *model.Error) {
	f.reads = 0
	f.service.Start(Query{Host: f, Target: target, Deadline: f.now.Add(timeout),
		Done: func(found *call.Located, _ int64, failure *model.Error) {
			err = failure
			if err == nil {
				offset = found.Offset
			}
		}})
	for len(f.calls) > 0 {
		f.step()
	}
	return offset, err
}

// want returns the result of a full scan.
func (f *fakeLog) want(target Target) model.Offset {
	found, least := f.next, target.millis
	for _, v := range f.batches {
		messages, _ := v.Messages(nil)
		for i := range messages {
			offset, millis := v.Base()+model.Offset(i), kafka.Timestamp(&messages[i], v.AppendTime())
			isBetter := found == f.next || (target.highest && millis > least)
			if offset >= f.start && millis >= least && isBetter {
				found, least = offset, millis
			}
		}
	}
	return found
}

type fataler interface{ Fatalf(string, ...any) }

func (f *fakeLog) check(t fataler, target Target, mostReads int) {
	if got, err := f.lookUp(target, time.Hour); err != nil || got != f.want(target) || f.reads > mostReads {
		t.Fatalf("%+v: got offset %d (%v) after %d reads; want %d after at most %d",
			target, got, err, f.reads, f.want(target), mostReads)
	}
	var report audit.Report
	f.index.Audit(&report, f.start, f.next)
	f.service.Audit(&report)
	if problem := cmp.Or(report.Inconsistent, report.Exceeded); problem != "" || len(report.InProgress) > 0 {
		t.Fatalf("%+v", report)
	}
}

func at(millis int64) batch.Message { return batch.Message{EventTime: kafka.Wall(millis)} }

func TestLookupsMatchAFullScan(t *testing.T) {
	timestamps := rapid.OneOf(rapid.Int64Range(-2, 40), rapid.Int64Range(-2, 40), rapid.Int64())
	message := rapid.Custom(func(t *rapid.T) batch.Message {
		if rapid.IntRange(0, 4).Draw(t, "kind") > 0 {
			return at(rapid.Int64Range(0, 40).Draw(t, "event time"))
		}
		value := "time:" + strconv.FormatInt(timestamps.Draw(t, "timestamp"), 10)
		value += rapid.SampledFrom([]string{"", ",invalid"}).Draw(t, "rest")
		return batch.Message{Attributes: []batch.Attribute{{Name: kafka.ExtrasAttribute, Value: value}}}
	})
	rapid.Check(t, func(t *rapid.T) {
		f := newLog()
		f.largeBytes = rapid.Uint64Range(0, 400).Draw(t, "large")
		t.Repeat(map[string]func(*rapid.T){
			"append": func(t *rapid.T) {
				for _, messages := range rapid.SliceOfN(rapid.SliceOfN(message, 1, 3), 1, 4).Draw(t, "batches") {
					f.add(rapid.Bool().Draw(t, "bounded"), rapid.Bool().Draw(t, "rolls"), messages...)
				}
			},
			"compact": func(t *rapid.T) {
				if len(f.batches) > 1 {
					i := rapid.IntRange(0, len(f.batches)-2).Draw(t, "batch")
					f.batches = slices.Delete(f.batches, i, i+1)
				}
			},
			"trim": func(*rapid.T) {
				f.start = min(f.start+1, f.next)
				f.index.Trim(f.start)
			},
			"first":   func(t *rapid.T) { f.check(t, AtTimestamp(timestamps.Draw(t, "target")), math.MaxInt) },
			"highest": func(t *rapid.T) { f.check(t, AtMaxTimestamp(), math.MaxInt) },
		})
	})
}

func TestEventTimesAreComparedToTheNanosecond(t *testing.T) {
	f := newLog()
	f.add(true, false, batch.Message{EventTime: 5_000_001}, batch.Message{EventTime: 5_000_003})
	for target, want := range map[model.Wall]model.Offset{5_000_001: 0, 5_000_002: 1, 5_000_004: 2} {
		if got, err := f.lookUp(AtEventTime(target), time.Hour); got != want || err != nil {
			t.Errorf("event time %d: got offset %d (%v), want %d", target, got, err, want)
		}
	}
}

func TestOldDataIsScannedOnceAcrossTimeouts(t *testing.T) {
	f := newLog()
	for i := range int64(40) {
		m := at(1 + i)
		m.Payload = make([]byte, 1<<20)
		f.add(false, false, m)
	}
	reads := 0
	for {
		_, err := f.lookUp(AtTimestamp(1000), 20*time.Millisecond)
		reads += f.reads
		if err == nil {
			break
		}
		if !err.Retryable() || reads > 40 {
			t.Fatalf("after %d reads: %v", reads, err)
		}
	}
	f.check(t, AtTimestamp(1000), 0)
	f.check(t, AtTimestamp(30), 4)
	f.check(t, AtMaxTimestamp(), 4)
}

func TestABoundThatIsTooHighIsCorrected(t *testing.T) {
	f := newLog()
	f.add(true, true, at(900))
	f.add(true, false, at(1))
	f.add(true, true, at(500))
	f.batches = f.batches[1:]
	f.check(t, AtTimestamp(400), 2)
	f.check(t, AtTimestamp(400), 1)
}

func TestTheIndexStaysSmall(t *testing.T) {
	for _, gapEvery := range []int64{2, 1000} {
		f := newLog()
		f.largeBytes = 0
		for i := range int64(3 * maxSpans) {
			f.add(i%gapEvery != 0, true, at(1000+i))
		}
		f.check(t, AtTimestamp(1000+3*maxSpans), math.MaxInt)
		if gapEvery > 2 { // merged spans cost nothing while the timestamps follow the clock
			f.check(t, AtTimestamp(2345), 1)
		}
	}
}

func TestLookupsTakeTurnsUntilTheirDeadline(t *testing.T) {
	f := newLog()
	f.add(true, false, at(5))
	failed := 0
	deadline := f.now.Add(time.Second)
	for range maxReads + 3 {
		f.service.Start(Query{Host: f, Target: AtTimestamp(5), Deadline: deadline,
			Done: func(*call.Located, int64, *model.Error) { failed++ }})
	}
	for range 2 * (maxReads + 3) { // up to the reads
		f.step()
	}
	if len(f.calls) != maxReads || f.service.Next() != deadline {
		t.Fatalf("%d reads are in progress, and the timer is at %d", len(f.calls), f.service.Next())
	}
	f.service.Tick(deadline)
	f.ended = true
	f.service.Forget()
	if failed != 3 || len(f.service.reading) > 0 {
		t.Errorf("%d lookups failed, and %d still read", failed, len(f.service.reading))
	}
}
