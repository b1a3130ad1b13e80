package nodecmd

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/disk/objectstore"
)

// The code in storecheck*.go tests that an object store can do everything that uploads, cold reads and a restore
// need, so that a node never reports a backup that it could not restore.

const (
	content = "0123456789"
	// A listing may be stale. It gets firstAttempts to show the new objects, and then laterAttempts each.
	firstAttempts, laterAttempts = 20, 3
	attemptInterval              = 250 * time.Millisecond
	// keyWriteInterval is the time that some stores require between two writes of a key.
	keyWriteInterval = time.Second
)

// names are written in this order, which differs from byte order and from its reverse.
var names = []string{"1/b", "2/a", "1/a"}

// check works in its own directory of a store, because nodes start at the same time.
type check struct {
	store objectstore.Store
	log   *slog.Logger
	dir   string
}

func newCheck(store objectstore.Store, log *slog.Logger) check {
	return check{store, log, "access-check-" + strings.ToLower(rand.Text()) + "/"}
}

// checkStore writes, reads, lists and deletes a few small objects. The error wraps objectstore.ErrConfig
// if the store is unfit, and is otherwise temporary.
func checkStore(store objectstore.Store, log *slog.Logger) error { return newCheck(store, log).run() }

func (c check) run() error {
	if _, err := c.store.List(c.dir, "", 1); err != nil { // during an outage, leave nothing to clean up
		return err
	}
	err := c.write()
	if err == nil {
		err = c.read()
	}
	if err == nil {
		err = c.list()
	}
	removal := c.remove()
	if err == nil && removal != nil && !errors.Is(removal, objectstore.ErrConfig) {
		time.Sleep(keyWriteInterval) // a deletion can count as a write
		removal = c.remove()
	}
	if err := cmp.Or(err, removal); err != nil {
		return err
	}
	if s, ok := c.store.(interface{ Warning() string }); ok && s.Warning() != "" {
		c.log.Warn(s.Warning(), "store", c.store.String())
	}
	return nil
}

func (c check) write() error {
	for _, name := range names {
		err := c.store.Put(c.dir+name, strings.NewReader(content), int64(len(content)))
		if err != nil && !errors.Is(err, objectstore.ErrExists) { // an earlier attempt may have left it
			return err
		}
	}
	return nil
}

func (c check) read() error {
	const from, to = 3, 7
	buf := make([]byte, to-from)
	n, err := c.store.Get(c.dir+names[0], from, buf)
	if err != nil {
		return err
	}
	if string(buf[:n]) != content[from:to] {
		return fmt.Errorf("%w: a range of an object has the wrong content", objectstore.ErrConfig)
	}
	if _, err = c.store.Get(c.dir+"missing", 0, buf); errors.Is(err, objectstore.ErrNotFound) {
		return nil
	}
	return cmp.Or(err, fmt.Errorf("%w: reading a missing object succeeds", objectstore.ErrConfig))
}

// list has each form of listing that a restore uses: it starts after keys, parts of keys, and whole directories.
func (c check) list() error {
	attempts := firstAttempts
	for _, l := range []listing{
		{"", "", 10, []string{"1/a", "1/b", "2/a"}},
		{"", "1/a", 1, []string{"1/b"}},
		{"", "1/~", 1, []string{"2/a"}},
		{"1/", "1/", 10, []string{"1/a", "1/b"}},
		{"", "2/~", 1, nil},
	} {
		if err := c.expect(l, attempts); err != nil {
			return err
		}
		attempts = laterAttempts
	}
	return nil
}

// listing is a call of List and its result, relative to the check's directory.
type listing struct {
	prefix, after string
	limit         int
	want          []string
}

func (c check) expect(l listing, attempts int) error {
	after := ""
	if l.after != "" {
		after = c.dir + l.after
	}
	matches := func(o objectstore.Info, name string) bool {
		return o == objectstore.Info{Key: c.dir + name, Size: int64(len(content))}
	}
	for {
		found, err := c.store.List(c.dir+l.prefix, after, l.limit)
		if err != nil || slices.EqualFunc(found, l.want, matches) {
			return err
		}
		if attempts--; attempts == 0 {
			return fmt.Errorf("%w: the listing of %q after %q lacks objects or has wrong keys or sizes, "+
				"so a restore would fail", objectstore.ErrConfig, c.dir+l.prefix, after)
		}
		time.Sleep(attemptInterval)
	}
}

func (c check) remove() error {
	for _, name := range names {
		if err := c.store.Delete(c.dir + name); err != nil {
			return err
		}
	}
	return nil
}
