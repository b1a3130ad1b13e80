package tier

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

// complete repeats work until it succeeds, while every fifth request fails.
func (h *harness) complete(run func(done func(error))) {
	requests := 0
	h.store.Inject = func(f simstore.Fault) bool {
		if f == simstore.Failure {
			requests++
		}
		return f == simstore.Failure && requests%5 == 0
	}
	defer func() { h.store.Inject = nil }()
	for err := errNotWritten; err != nil; h.drain() {
		run(func(e error) { err = e })
	}
}

func (h *harness) dataKeys() (keys []string) {
	for _, o := range h.store.Objects(DataPrefix(1, testGroup)) {
		if !strings.HasSuffix(o.Key, pageSuffix) {
			keys = append(keys, o.Key)
		}
	}
	return keys
}

func TestSurveyFindsMissingAndTruncatedObjectsBehindPages(t *testing.T) {
	h := newHarness(t, 11)
	v := h.NewSurvey(testGroup, h.log)
	if h.complete(v.Run); v.Lost != 0 {
		t.Fatalf("%d objects of an intact log are lost", v.Lost)
	}
	keys := h.dataKeys()
	h.store.Lose(keys[4])
	h.store.Lose(keys[9])
	if err := h.store.Put(keys[9], bytes.NewReader([]byte{1}), 1); err != nil {
		t.Fatal(err)
	}
	v = h.NewSurvey(testGroup, h.log)
	if h.complete(v.Run); v.Lost != 2 || v.FirstKey != keys[4] || v.From != 4*objectBatches || v.To != 10*objectBatches {
		t.Errorf("%d lost in [%d, %d), the first is %s", v.Lost, v.From, v.To, v.FirstKey)
	}
}

func TestCheckFirstIgnoresTrimmedObjects(t *testing.T) {
	h := newHarness(t, 11)
	h.store.Lose(h.dataKeys()[0])
	for _, start := range []model.Offset{0, objectBatches} {
		err := errNotWritten
		h.CheckFirst(testGroup, Log{Refs: h.log.Refs, Start: start}, func(e error) { err = e })
		if h.drain(); start == 0 && !errors.Is(err, ErrLost) || start > 0 && err != nil {
			t.Errorf("start %d: %v", start, err)
		}
	}
}

// A restored cluster deletes its own objects, and leaves those of its source.
func TestCheckFirstChecksEachCluster(t *testing.T) {
	for _, inherited := range []model.Offset{1, 3, 4, 9} {
		h := newHarness(t, int(inherited))
		h.start(2)
		h.uploadObjects(inherited, 28)
		check := func() error {
			err := errNotWritten
			h.CheckFirst(testGroup, h.log, func(e error) { err = e })
			h.drain()
			return err
		}
		if err := check(); err != nil || h.store.Gets > 8 {
			t.Errorf("%d inherited objects: %d requests for an intact log, and %v", inherited, h.store.Gets, err)
		}
		own := slices.DeleteFunc(h.store.Objects(DataPrefix(2, testGroup)), func(o model.ObjectInfo) bool {
			return strings.HasSuffix(o.Key, pageSuffix)
		})
		h.store.Lose(own[0].Key)
		if err := check(); !errors.Is(err, ErrLost) {
			t.Errorf("%d inherited objects: the loss of the first own one gives %v", inherited, err)
		}
	}
}

func TestRebuildRecoversTheLongestRun(t *testing.T) {
	h := newHarness(t, 11)
	keys := h.dataKeys()
	h.store.Lose(keys[2])
	h.store.Lose(keys[9])
	b := h.NewRebuild(1, testGroup)
	h.complete(b.Run)
	if h.log = b.Log(); b.Found != 9 || h.log.Start != 3*objectBatches || h.log.End() != 9*objectBatches {
		t.Fatalf("%d objects yield %+v", b.Found, h.log)
	}
	for o := h.log.Start; o < h.log.End(); o += objectBatches {
		if data, err := h.read(Query{From: AtOffset(o), MaxBytes: 1}); err != nil || !bytes.Equal(data, testBatch(o)) {
			t.Errorf("offset %d: wrong batch, or %v", o, err)
		}
		if at, _ := h.log.TimeOf(o); at != testBatch(o).AppendTime() {
			t.Errorf("offset %d has time %d", o, at)
		}
	}
}
