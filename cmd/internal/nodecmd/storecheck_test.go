package nodecmd

import (
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

var quiet = slog.New(slog.DiscardHandler)

// faulty changes the listings of a store.
type faulty struct {
	objectstore.Store
	change func(after string, found []objectstore.Info) ([]objectstore.Info, error)
}

func (f *faulty) List(prefix, after string, limit int) ([]objectstore.Info, error) {
	found, err := f.Store.List(prefix, after, limit)
	if err != nil || f.change == nil {
		return found, err
	}
	return f.change(after, found)
}

func TestListingsMayBeStaleButNotIncomplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		for name, c := range map[string]struct {
			omits func(after string) bool
			want  error
		}{
			"stale":        {func(string) bool { return time.Since(start) < 3*time.Second }, nil},
			"always empty": {func(string) bool { return true }, objectstore.ErrConfig},
			"gaps":         {func(after string) bool { return strings.HasSuffix(after, "~") }, objectstore.ErrConfig},
		} {
			start = time.Now()
			store := &faulty{simstore.New(), func(after string, found []objectstore.Info) ([]objectstore.Info, error) {
				if c.omits(after) {
					return nil, nil
				}
				return found, nil
			}}
			if err := checkStore(store, quiet); !errors.Is(err, c.want) {
				t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
			if left, _ := store.Store.List("", "", 1); len(left) > 0 {
				t.Errorf("%s: left %v", name, left)
			}
		}
	})
}

// slowKeys refuses to delete an object within a second of the last write.
type slowKeys struct {
	objectstore.Store
	written time.Time
}

func (s *slowKeys) Put(key string, body io.ReadSeeker, size int64) error {
	s.written = time.Now()
	return s.Store.Put(key, body, size)
}

func (s *slowKeys) Delete(key string) error {
	if time.Since(s.written) < time.Second {
		return errors.New("HTTP 429 (SlowDown)")
	}
	return s.Store.Delete(key)
}

func TestAStoreMayLimitTheWritesOfAKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if err := checkStore(&slowKeys{Store: simstore.New()}, quiet); err != nil {
			t.Error(err)
		}
	})
}

func TestGuardRefusesUploadsUntilTheCheckPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &faulty{Store: simstore.New()}
		guarded := storeGuard(store, quiet)
		put := func(key string, listErr error) error {
			store.change = func(_ string, found []objectstore.Info) ([]objectstore.Info, error) { return found, listErr }
			<-time.After(retryInterval)
			return guarded.Put(key, strings.NewReader("x"), 1)
		}
		for _, failure := range []error{errors.New("outage"), objectstore.ErrConfig, objectstore.ErrExists} {
			if err := put("a", failure); err == nil || errors.Is(err, objectstore.ErrExists) {
				t.Errorf("with %v: got %v", failure, err)
			}
		}
		if err := errors.Join(put("a", nil), put("b", objectstore.ErrConfig)); err != nil {
			t.Errorf("after the check has passed: %v", err)
		}
	})
}
