package nodecmd

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/disk/objectstore/filestore"
	"github.com/tapedeck/tapedeck/disk/objectstore/s3store"
	"github.com/tapedeck/tapedeck/node/live"
)

// storeCheckTimeout is the longest time by which an unresponsive store delays startup.
const storeCheckTimeout = 3 * time.Second

// storageFlags configure the segments and the object store of serve and dev.
type storageFlags struct {
	ObjectStore string        `help:"${object_store_help}" placeholder:"URL"`
	Segment     cli.ByteSize  `name:"segment-size" help:"${segment_help}" default:"64MiB" placeholder:"SIZE"`
	SegmentAge  time.Duration `help:"${segment_age_help}" default:"1h"`

	checkTimeout time.Duration // 0 means storeCheckTimeout
	unchecked    bool          // the store was unavailable at startup
}

// checkStorage validates the flags and tries the store. An outage postpones the check to the first upload.
func (f *storageFlags) checkStorage(log *slog.Logger) error {
	switch {
	case f.Segment < 1<<20 || f.Segment > 1<<30:
		return errors.New("--segment-size must be between 1MiB and 1GiB")
	case f.SegmentAge < time.Second || f.SegmentAge > 7*24*time.Hour:
		return errors.New("--segment-age must be between 1s and 7d")
	case f.ObjectStore == "":
		return nil
	}
	store, err := openObjectStore(f.ObjectStore, 1)
	if err != nil {
		return fmt.Errorf("--object-store: %w", err)
	}
	result := make(chan error, 1)
	go func() { // a slow check goes on, so that it deletes its objects
		defer func() { _ = store.Close() }()
		result <- checkStore(store, log)
	}()
	timeout := cmp.Or(f.checkTimeout, storeCheckTimeout)
	select {
	case err = <-result:
	case <-time.After(timeout):
		err = fmt.Errorf("the store or its credential source did not complete the check within %s", timeout)
	}
	if errors.Is(err, objectstore.ErrConfig) {
		return fmt.Errorf("--object-store %s: %w", store, err)
	}
	if f.unchecked = err != nil; f.unchecked {
		log.Warn("the object store is unavailable; starting anyway", "store", store.String(), "error", err)
	}
	return nil
}

// startNode starts a node with these settings and its own connection to the store.
func (f *storageFlags) startNode(cfg live.Config, dir, engine string) (_ *LocalNode, err error) {
	cfg.Limits.SegmentBytes, cfg.Limits.SegmentAge = int64(f.Segment), f.SegmentAge
	if f.ObjectStore != "" {
		if cfg.ObjectStore, err = openObjectStore(f.ObjectStore, cfg.ObjectStoreDescriptors()); err != nil {
			return nil, fmt.Errorf("--object-store: %w", err)
		}
		if f.unchecked {
			cfg.ObjectStore = storeGuard(cfg.ObjectStore, cfg.Log)
		}
	}
	return StartNode(cfg, dir, engine)
}

// openObjectStore opens a store that uses at most the given number of file descriptors.
// Errors do not quote the URL, which may contain a secret by mistake.
func openObjectStore(rawURL string, descriptors int) (objectstore.Store, error) {
	switch scheme, rest, _ := strings.Cut(rawURL, "://"); strings.ToLower(scheme) {
	case "s3":
		return s3store.Open(rawURL, descriptors)
	case "file":
		dir, err := url.PathUnescape(rest)
		if err != nil || dir == "" || strings.ContainsAny(rest, "?#") {
			return nil, errors.New("file:// takes a directory and no parameters; write % as %25, ? as %3F and # as %23")
		}
		return filestore.Open(dir, descriptors)
	}
	return nil, errors.New("expected file://DIR or s3://BUCKET/PREFIX")
}
