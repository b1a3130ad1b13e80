package tier

import (
	"errors"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/sim/simstore"
)

// An unmounted store leaves an empty directory that accepts writes and returns them.
func TestWritesToAReplacedStoreFail(t *testing.T) {
	h := newHarness(t, 1)
	mounted := h.store
	writeAll := func() (errs []error) {
		done := func(_ Ref, err error) { errs = append(errs, err) }
		h.Upload(Upload{Group: testGroup, Base: objectBatches, End: objectBatches + 1,
			Canceled: func() bool { return false }}, done)
		h.UploadPage(testGroup, h.log.Refs, 0, done)
		h.Put(GroupPrefix(1, testGroup)+"manifest/1", []byte("state"), func(err error) { done(Ref{}, err) })
		h.drain()
		if len(errs) != 3 {
			t.Fatalf("%d of 3 writes have ended", len(errs))
		}
		return errs
	}
	h.store = simstore.New()
	for _, err := range writeAll() {
		if err == nil || !strings.Contains(err.Error(), "not the store that the cluster uses") {
			t.Errorf("a write to another store: %v", err)
		}
	}
	h.store = mounted
	if err := errors.Join(writeAll()...); err != nil {
		t.Errorf("after the store is back: %v", err)
	}
}
