package backup

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// MaxManifestBytes is above the largest catalog. It keeps a foreign object from filling the memory.
const MaxManifestBytes = 1 << 30

// loaded is a group's newest intact manifest.
type loaded struct {
	manifest
	cluster uint64
	warning string // why the manifest may not be the group's last state
	key     string // empty if there is no intact manifest
}

func (l *loaded) warn(text string) { l.warning = joinWarnings(l.warning, text) }

func joinWarnings(a, b string) string {
	if a == "" || b == "" {
		return a + b
	}
	return a + "; " + b
}

// load reads the newest intact manifest of a group.
func load(s *tier.Service, cluster uint64, g model.GroupID, done func(loaded, error)) {
	var list func(after string, previous []model.ObjectInfo)
	list = func(after string, previous []model.ObjectInfo) {
		s.List(manifestPrefix(cluster, g), after, listLimit, func(listed []model.ObjectInfo, err error) {
			switch {
			case err != nil:
				done(loaded{}, err)
			case len(listed) == listLimit:
				list(listed[listLimit-1].Key, listed)
			default:
				loadLast(s, g, append(previous, listed...), loaded{cluster: cluster}, "", done)
			}
		})
	}
	list("", nil)
}

// loadLast reads the last intact manifest of a listing. corrupt is the key of a later one, if any.
func loadLast(s *tier.Service, g model.GroupID, listed []model.ObjectInfo, result loaded, corrupt string,
	done func(loaded, error)) {
	skipped, _, _, _ := tier.ParseName(corrupt)
	if corrupt != "" {
		result.warning = "skipped corrupt manifest " + corrupt
	}
	if len(listed) == 0 {
		done(result, nil)
		return
	}
	o, older := listed[len(listed)-1], listed[:len(listed)-1]
	index, _, _, ok := tier.ParseName(o.Key)
	if !ok {
		loadLast(s, g, older, result, corrupt, done)
		return
	}
	getManifest(s, o, func(data []byte, err error) {
		// A listed manifest that is missing has been replaced, so the caller must list again.
		if errors.Is(err, tier.ErrLost) && !errors.Is(err, model.ErrObjectNotFound) {
			loadLast(s, g, older, result, cmp.Or(corrupt, o.Key), done)
			return
		}
		if err == nil {
			if err = wire.Decode(data, &result.manifest); err != nil {
				err = fmt.Errorf("manifest %s: %w", o.Key, err)
			}
		}
		if err != nil {
			done(result, err)
			return
		}
		if result.key = o.Key; index == skipped {
			result.warning = "" // another attempt to write the same state
		}
		findConflict(s, g, older, result, done)
	})
}

// noCatalog is the warning for a cluster that has objects but no catalog.
const noCatalog = "its catalog is missing, as in a store that was copied while it changed"

// loadCatalogs appends the catalogs of the other clusters whose keys sort after a key.
func loadCatalogs(s *tier.Service, after string, found []loaded, done func([]loaded, error)) {
	s.List("", after, 1, func(listed []model.ObjectInfo, err error) {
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
			case catalog.key == "" && catalog.warning == "" && listed[0].Key != tier.ClusterPrefix(cluster)+"marker":
				catalog.warning = noCatalog
				loadCatalogs(s, next, append(found, catalog), done)
			case catalog.data == nil && catalog.warning == "":
				loadCatalogs(s, next, found, done)
			default:
				loadCatalogs(s, next, append(found, catalog), done)
			}
		})
	})
}
