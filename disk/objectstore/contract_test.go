package objectstore_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"

	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/disk/objectstore/filestore"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

// The simulator has one thread, so its store is exempt from testConcurrentPuts.
func TestSimulatedStore(t *testing.T) {
	runContract(t, func(*testing.T) objectstore.Store { return simstore.New() })
}

func TestFileStore(t *testing.T) {
	open := func(t *testing.T) objectstore.Store {
		s, err := filestore.Open(t.TempDir(), 8)
		expect(t, err, nil)
		return s
	}
	runContract(t, open)
	testConcurrentPuts(t, open(t))
}

func runContract(t *testing.T, open func(*testing.T) objectstore.Store) {
	for name, test := range map[string]func(*testing.T, objectstore.Store){
		"ranges": testRanges, "lifecycle": testLifecycle, "bad-bodies": testBadBodies, "list": testList,
		"rejected-calls": testRejectedCalls,
	} {
		t.Run(name, func(t *testing.T) { test(t, open(t)) })
	}
}

func expect(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func put(s objectstore.Store, key, content string) error {
	return s.Put(key, strings.NewReader(content), int64(len(content)))
}

func expectGet(t *testing.T, s objectstore.Store, key, want string, wantErr error) {
	t.Helper()
	buf := make([]byte, len(want)+1)
	n, err := s.Get(key, 0, buf)
	if !errors.Is(err, wantErr) || string(buf[:n]) != want {
		t.Fatalf("get %s: %q, %v; want %q, %v", key, buf[:n], err, want, wantErr)
	}
}

func testRanges(t *testing.T, s objectstore.Store) {
	const size = 9<<20 + 1
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	expect(t, put(s, "a/b", string(data)), nil)
	expect(t, put(s, "a/b", string(data[1:])), objectstore.ErrExists)
	for _, r := range [][2]int{{0, 1}, {1, 1}, {0, size}, {77, 4 << 20}, {size - 1, 9}, {size, 1}, {size + 5, 9}} {
		buf := make([]byte, r[1])
		n, err := s.Get("a/b", int64(r[0]), buf)
		if err != nil || !bytes.Equal(buf[:n], data[min(r[0], size):min(r[0]+r[1], size)]) {
			t.Errorf("offset and length %v: %d bytes, %v", r, n, err)
		}
	}
}

func testLifecycle(t *testing.T, s objectstore.Store) {
	for _, content := range []string{"first", "", "third"} {
		expect(t, s.Delete("a/b/c"), nil)
		expectGet(t, s, "a/b/c", "", objectstore.ErrNotFound)
		expect(t, put(s, "a/b/c", content), nil)
		expect(t, put(s, "a/b/c", "other"), objectstore.ErrExists)
		expectGet(t, s, "a/b/c", content, nil)
	}
}

// splitBody combines a reader with an unrelated seeker.
type splitBody struct {
	io.Reader
	io.Seeker
}

func testBadBodies(t *testing.T, s objectstore.Store) {
	half := strings.NewReader("half")
	failing := splitBody{io.MultiReader(half, iotest.ErrReader(errors.New("read error"))), half}
	for _, body := range []io.ReadSeeker{strings.NewReader("half"), failing} {
		if s.Put("a", body, 8) == nil {
			t.Errorf("a bad %T was accepted", body)
		}
		expectGet(t, s, "a", "", objectstore.ErrNotFound)
	}
}

// expectList compares a listing with the sorted keys, each of which is its object's content.
func expectList(t *testing.T, s objectstore.Store, keys []string, prefix, after string, limit int) {
	t.Helper()
	var want []objectstore.Info
	for _, key := range keys {
		if strings.HasPrefix(key, prefix) && key > after && len(want) < limit {
			want = append(want, objectstore.Info{Key: key, Size: int64(len(key))})
		}
	}
	if got, err := s.List(prefix, after, limit); err != nil || !slices.Equal(got, want) {
		t.Fatalf("List(%q, %q, %d) = %v, %v; want %v", prefix, after, limit, got, err, want)
	}
}

func testList(t *testing.T, s objectstore.Store) {
	expectList(t, s, nil, "", "", 1)
	keys := []string{"a-b", "a.b/c", "a/1/x", "a/1/x.page", "a/10/x", "a/2", "a0", "b/c/d"}
	for _, key := range keys {
		expect(t, put(s, key, key), nil)
	}
	for _, prefix := range []string{"", "a", "a/", "a/1", "a/1/", "a/1/x", "none/"} {
		for _, after := range append([]string{"", "a", "a/", "a/1/~", "a/~", "~"}, keys...) {
			expectList(t, s, keys, prefix, after, 1)
			expectList(t, s, keys, prefix, after, 100)
		}
	}
}

func testRejectedCalls(t *testing.T, s objectstore.Store) {
	rejected := func(key string, want error) {
		expect(t, put(s, key, "x"), want)
		expect(t, s.Delete(key), want)
		expectGet(t, s, key, "", want)
	}
	for _, key := range []string{"", "../a", "/a", "a/", "a//b", "A", "a b", strings.Repeat("a", 256)} {
		rejected(key, objectstore.ErrInvalidKey)
	}
	expect(t, s.Close(), nil)
	rejected("a", objectstore.ErrClosed)
	_, err := s.List("", "", 1)
	expect(t, err, objectstore.ErrClosed)
}

func testConcurrentPuts(t *testing.T, s objectstore.Store) {
	errs := make([]error, 16)
	var writers sync.WaitGroup
	for i := range errs {
		writers.Go(func() { errs[i] = put(s, "a/b", fmt.Sprint(i)) })
	}
	writers.Wait()
	winner := slices.Index(errs, nil)
	expectGet(t, s, "a/b", fmt.Sprint(winner), nil)
	for _, err := range slices.Delete(errs, winner, winner+1) {
		expect(t, err, objectstore.ErrExists)
	}
}
