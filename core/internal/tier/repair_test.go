package tier

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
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
