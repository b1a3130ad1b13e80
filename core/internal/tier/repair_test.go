package tier

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func (h *harness) repair(q Repair) (reported bool, err error) {
	q.Group, q.Refs = testGroup, h.log.Refs
	q.Lost = func(error) { reported = true }
	err = errNotWritten
	h.Repair(q, func(e error) { err = e })
	h.drain()
	return reported, err
}

func TestRepairUploadsTheLostObjectsOfItsRange(t *testing.T) {
	const objects = maxConfirmations + 4
	h := newHarness(t, objects)
	h.Upload(Upload{Group: testGroup, Base: h.log.End(), End: h.log.End() + 1, Salt: 2,
		Canceled: func() bool { return false }}, func(r Ref, _ error) { h.log.Append(r) })
	h.drain()
	keys := h.dataKeys()
	for _, key := range keys {
		h.store.Lose(key)
	}
	reported, err := h.repair(Repair{From: objectBatches, To: h.log.End()})
	if !reported || err != nil || !slices.Equal(h.dataKeys(), keys[1:]) {
		t.Fatalf("reported %t, error %v, and %d of %d objects exist", reported, err, len(h.dataKeys()), objects)
	}
	h.replay(objectBatches, 1<<20)
	if reported, err := h.repair(Repair{From: objectBatches, To: h.log.End(), ReadAll: true}); reported || err != nil {
		t.Errorf("after the repair: reported %t, error %v", reported, err)
	}
}

func TestRepairWithAnotherBlockSize(t *testing.T) {
	for _, written := range []int{1, 64, 256, 256 << 10} {
		for _, current := range []int{1, 200, 256 << 10} {
			h := newHarness(t, 1)
			h.BlockBytes = written
			from := h.log.End()
			h.Upload(Upload{Group: testGroup, Base: from, End: from + objectBatches, Salt: 1,
				Canceled: func() bool { return false }}, func(r Ref, _ error) { h.log.Append(r) })
			h.drain()
			key := h.dataKeys()[1]
			h.store.Lose(key)
			h.BlockBytes = current
			if _, err := h.repair(Repair{From: from, To: h.log.End()}); err != nil || !h.store.Intact(key) {
				t.Errorf("written with blocks of %d bytes, repaired with %d: %v", written, current, err)
			}
		}
	}
}

func TestRepairReportsATruncatedObjectAndGoesOn(t *testing.T) {
	h := newHarness(t, 5)
	keys := h.dataKeys()
	h.store.Lose(keys[1])
	h.store.Lose(keys[3])
	if err := h.store.Put(keys[1], bytes.NewReader([]byte{1}), 1); err != nil {
		t.Fatal(err)
	}
	_, err := h.repair(Repair{To: h.log.End()})
	if !errors.Is(err, ErrLost) || !strings.Contains(err.Error(), keys[1]) || !h.store.Intact(keys[3]) {
		t.Errorf("error %v; the missing object is back: %t", err, h.store.Intact(keys[3]))
	}
}

func (h *harness) pageKeys() (keys []string) {
	for _, o := range h.store.Objects(DataPrefix(1, testGroup)) {
		if strings.HasSuffix(o.Key, pageSuffix) {
			keys = append(keys, o.Key)
		}
	}
	return keys
}

func (h *harness) checkEvicted(from model.Offset) (next model.Offset, err error) {
	err = errNotWritten
	h.CheckEvicted(testGroup, h.log.Refs, from, h.log.End(), func(o model.Offset, e error) { next, err = o, e })
	h.drain()
	return next, err
}

func TestEveryLostPageIsUploadedAgain(t *testing.T) {
	h := newHarness(t, 13)
	for _, key := range h.pageKeys() {
		h.store.Lose(key)
		if reported, err := h.repair(Repair{To: h.log.End()}); !reported || err != nil || !h.store.Intact(key) {
			t.Fatalf("%s, on disk: reported %t, error %v", key, reported, err)
		}
		h.store.Lose(key)
		if next, err := h.checkEvicted(0); next != h.log.End() || err != nil || !h.store.Intact(key) {
			t.Fatalf("%s, evicted: checked up to %d, error %v", key, next, err)
		}
	}
}

func TestRepairChecksTheObjectsBehindALostPage(t *testing.T) {
	h := newHarness(t, 9)
	behind := h.dataKeys()[4]
	h.store.Lose(behind)
	h.store.Lose(h.log.Refs[0].Key(testGroup))
	if _, err := h.repair(Repair{To: h.log.End(), ReadAll: true}); err != nil || !h.store.Intact(behind) {
		t.Errorf("error %v; the object is back: %t", err, h.store.Intact(behind))
	}
}

func TestAPageThatCannotBeDerivedIsReportedAndRetriedLater(t *testing.T) {
	h := newHarness(t, 2)
	h.ageDistance += 5
	h.uploadObjects(2, 3)
	page := h.pageKeys()[0]
	h.store.Lose(page)
	attempt := func() (gets int) {
		h.store.Gets = 0
		if _, err := h.checkEvicted(0); !errors.Is(err, ErrLost) || !strings.Contains(err.Error(), page) {
			t.Fatalf("error %v", err)
		}
		return h.store.Gets
	}
	first := attempt()
	paused := attempt()
	h.now = h.now.Add(pageRetryIntervals * h.Interval)
	if later := attempt(); paused != getAttempts || later != first || len(h.pageKeys()) > 0 {
		t.Errorf("%d, %d and %d requests; pages %v", first, paused, later, h.pageKeys())
	}
}

func TestCheckEvictedStopsAtALostObject(t *testing.T) {
	h := newHarness(t, 11)
	key := h.dataKeys()[4]
	h.store.Lose(key)
	next, err := h.checkEvicted(0)
	if next != 4*objectBatches || !errors.Is(err, ErrLost) || !strings.Contains(err.Error(), key) {
		t.Errorf("stopped at %d with %v", next, err)
	}
	if next, err := h.checkEvicted(5 * objectBatches); next != h.log.End() || err != nil {
		t.Errorf("after it: stopped at %d with %v", next, err)
	}
}

func TestCheckEvictedIsBounded(t *testing.T) {
	h := newHarness(t, 0)
	for o := range model.Offset(maxEvictedChecks + 5) {
		r := Ref{Cluster: 1, Base: o, End: o + 1, Bytes: 1}
		h.log.Append(r)
		if err := h.store.Put(r.Key(testGroup), bytes.NewReader([]byte{1}), 1); err != nil {
			t.Fatal(err)
		}
	}
	next, err := h.checkEvicted(0)
	if next != maxEvictedChecks || err != nil {
		t.Fatalf("stopped at %d with %v", next, err)
	}
	if next, err := h.checkEvicted(next); next != h.log.End() || err != nil {
		t.Errorf("then at %d with %v", next, err)
	}
}
