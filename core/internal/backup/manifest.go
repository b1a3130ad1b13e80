package backup

import (
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// manifest is the stored form of a group's backup.
type manifest struct {
	salt    uint32
	written model.Wall
	data    []byte // encoded by the group's state machine; nil: the group has nothing to restore
}

// Code implements wire.Coder.
func (m *manifest) Code(c *wire.Codec) {
	tier.CodeHeader(c, &m.salt)
	wire.Int(c, &m.written)
	c.Bytes(&m.data)
}

func manifestPrefix(cluster uint64, g model.GroupID) string {
	return tier.GroupPrefix(cluster, g) + "manifest/"
}

// write stores and verifies the manifest of a group at an applied index.
func (m *manifest) write(s *tier.Service, g model.GroupID, index uint64, logStart model.Offset,
	done func(model.ObjectInfo, error)) {
	data := wire.Encode(m)
	if len(data) > MaxManifestBytes {
		done(model.ObjectInfo{}, fmt.Errorf("the manifest has %d MiB, and a restore reads at most %d MiB; "+
			"delete subscriptions", len(data)>>20, MaxManifestBytes>>20))
		return
	}
	key := manifestPrefix(s.Cluster, g) + tier.Name(index, uint64(logStart), xxhash.Sum64(data))
	s.Put(key, data, func(err error) { done(model.ObjectInfo{Key: key, Size: int64(len(data))}, err) })
}

// getManifest downloads and verifies a listed manifest.
func getManifest(s *tier.Service, o model.ObjectInfo, done func([]byte, error)) {
	_, _, hash, _ := tier.ParseName(o.Key)
	s.Get(o.Key, min(o.Size, MaxManifestBytes), hash, done)
}

// step is an asynchronous operation.
type step func(done func(error))

// sequence runs steps in order until one fails.
func sequence(steps []step, done func(error)) {
	if len(steps) == 0 {
		done(nil)
		return
	}
	steps[0](func(err error) {
		if err != nil {
			done(err)
			return
		}
		sequence(steps[1:], done)
	})
}
