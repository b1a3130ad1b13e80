package backup

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/disk/objectstore"
)

// maxManifestBytes is far above any manifest. It keeps a foreign object from filling the memory.
const maxManifestBytes = 256 << 20

// loaded is a group's newest intact manifest. Its data is nil if there is none.
type loaded struct {
	manifest
	cluster uint64
	warning string // about a newer manifest that is corrupt
}

// load reads the newest intact manifest of a group.
func load(s *tier.Service, cluster uint64, g model.GroupID, done func(loaded, error)) {
	var list func(after string, previous []objectstore.Info)
	list = func(after string, previous []objectstore.Info) {
		s.List(manifestPrefix(cluster, g), after, listLimit, func(listed []objectstore.Info, err error) {
			switch {
			case err != nil:
				done(loaded{}, err)
			case len(listed) == listLimit:
				list(listed[listLimit-1].Key, listed)
			default:
				loadLast(s, append(previous, listed...), loaded{cluster: cluster}, done)
			}
		})
	}
	list("", nil)
}

func loadLast(s *tier.Service, listed []objectstore.Info, result loaded, done func(loaded, error)) {
	if len(listed) == 0 {
		done(result, nil)
		return
	}
	o, older := listed[len(listed)-1], listed[:len(listed)-1]
	_, _, hash, ok := tier.ParseName(o.Key)
	if !ok {
		loadLast(s, older, result, done)
		return
	}
	s.Get(o.Key, min(o.Size, maxManifestBytes), hash, func(data []byte, err error) {
		// A listed manifest that is missing has been replaced, so the caller must list again.
		if errors.Is(err, tier.ErrLost) && !errors.Is(err, objectstore.ErrNotFound) {
			result.warning = "skipped corrupt manifest " + o.Key
			loadLast(s, older, result, done)
			return
		}
		if err == nil {
			if err = wire.Decode(data, &result.manifest); err != nil {
				err = fmt.Errorf("manifest %s: %w", o.Key, err)
			}
		}
		done(result, err)
	})
}

// loadCatalogs appends the catalogs of the other clusters whose keys sort after a key.
func loadCatalogs(s *tier.Service, after string, found []loaded, done func([]loaded, error)) {
	s.List("", after, 1, func(listed []objectstore.Info, err error) {
		if err != nil || len(listed) == 0 {
			done(found, err)
			return
		}
		name, _, nested := strings.Cut(listed[0].Key, "/")
		next := listed[0].Key
		if nested {
			next = max(next, name+"/~")
		}
		cluster, err := strconv.ParseUint(name, 16, 64)
		if err != nil || cluster == s.Cluster || !strings.HasPrefix(next, tier.ClusterPrefix(cluster)) {
			loadCatalogs(s, next, found, done)
			return
		}
		load(s, cluster, model.MetaGroup, func(catalog loaded, err error) {
			switch {
			case err != nil:
				done(nil, err)
			case catalog.data == nil && catalog.warning == "":
				loadCatalogs(s, next, found, done)
			default:
				loadCatalogs(s, next, append(found, catalog), done)
			}
		})
	})
}
