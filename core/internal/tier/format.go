package tier

import (
	"fmt"
	"path"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

const pageSuffix = ".page"

// ClusterPrefix starts the keys of a cluster.
func ClusterPrefix(cluster uint64) string { return fmt.Sprintf("%016x/", cluster) }

// GroupPrefix starts the keys of a raft group. Prefixes sort by group.
func GroupPrefix(cluster uint64, g model.GroupID) string {
	return fmt.Sprintf("%016x/%012d/", cluster, g)
}

// DataPrefix starts the keys of a partition's data objects and pages.
func DataPrefix(cluster uint64, g model.GroupID) string { return GroupPrefix(cluster, g) + "data/" }

// Name returns the last element of a key. Names sort by their first number.
func Name(first, second, hash uint64) string {
	return fmt.Sprintf("%020d-%020d-%016x", first, second, hash)
}

// ParseName returns the arguments of Name for a key. It reports false for a foreign object.
func ParseName(key string) (first, second, hash uint64, ok bool) {
	name := strings.TrimSuffix(path.Base(key), pageSuffix)
	_, err := fmt.Sscanf(name, "%d-%d-%x", &first, &second, &hash)
	return first, second, hash, err == nil && name == Name(first, second, hash)
}

// CodeHeader encodes or decodes the start of an index, page or manifest. The salt changes the
// hash and thus the key. An upload that finds a corrupt object under its key retries with
// another salt, because deleting that object could race with another leader's upload.
func CodeHeader(c *wire.Codec, salt *uint32) {
	compat.TieredObject.Code(c, compat.V2)
	wire.Uint(c, salt)
}

// block is a run of whole batches, the unit of verification.
type block struct {
	end      model.Offset
	lastTime model.Wall
	from, to int64 // byte positions in the object
	hash     uint64
}

// index is the content of a page (refs), or the index of a data object (blocks).
type index struct {
	salt   uint32
	blocks []block
	refs   []Ref
}

// Code implements wire.Coder.
func (x *index) Code(c *wire.Codec) {
	CodeHeader(c, &x.salt)
	var position int64
	wire.Slice(c, &x.blocks, func(c *wire.Codec, b *block) {
		wire.Uint(c, &b.end)
		wire.Int(c, &b.lastTime)
		wire.Int(c, &b.to)
		wire.Uint(c, &b.hash)
		b.from, position = position, b.to
	})
	wire.Slice(c, &x.refs, CodeRef)
}

// maxBlockBytes is far above any block. It bounds the allocation for a download.
const maxBlockBytes = 256 << 20

// describes reports whether the entries are of the right kind for r, and cover its offsets and bytes in order.
func (x *index) describes(r *Ref) bool {
	end, left := r.Base, r.Bytes
	for _, b := range x.blocks {
		size := uint64(b.to - b.from)
		if r.Level > 0 || b.end <= end || size == 0 || size > min(left, maxBlockBytes) {
			return false
		}
		end, left = b.end, left-size
	}
	for _, child := range x.refs {
		if child.Level >= r.Level || child.Base != end || child.End <= end || child.Bytes > left ||
			child.IndexBytes > maxBlockBytes {
			return false
		}
		end, left = child.End, left-child.Bytes
	}
	return end == r.End && left == 0
}

// indexBlock returns the position and hash of the object's index.
func (r *Ref) indexBlock() block {
	b := block{hash: r.Hash}
	if r.Level == 0 {
		b.from = int64(r.Bytes)
	}
	b.to = b.from + int64(r.IndexBytes)
	return b
}

// span returns the longest prefix of blocks within maxBytes, but at least one block.
func span(blocks []block, maxBytes int) []block {
	n := 1
	for n < len(blocks) && blocks[n].to-blocks[0].from <= int64(maxBytes) {
		n++
	}
	return blocks[:n]
}

func sizeOf(blocks []block) int { return int(blocks[len(blocks)-1].to - blocks[0].from) }

// mismatch is a response with the wrong content. Equal responses give equal values.
type mismatch string

func (m mismatch) Error() string { return string(m) }

// getBlocks downloads adjacent blocks with one request and verifies them.
func getBlocks(store model.ObjectStore, key string, blocks []block) ([]byte, error) {
	from := blocks[0].from
	data := make([]byte, sizeOf(blocks))
	n, err := store.Get(key, from, data)
	if err != nil {
		return nil, err
	}
	if n < len(data) {
		return nil, mismatch(fmt.Sprintf("got %d of %d bytes at position %d", n, len(data), from))
	}
	for _, b := range blocks {
		if got := xxhash.Sum64(data[b.from-from : b.to-from]); got != b.hash {
			return nil, mismatch(fmt.Sprintf("bytes %d to %d have hash %016x instead of %016x", b.from, b.to, got, b.hash))
		}
	}
	return data, nil
}
