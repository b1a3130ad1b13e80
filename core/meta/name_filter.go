package meta

import "github.com/cespare/xxhash/v2"

// nameFilter is a Bloom filter of a chunk's names, in which each name sets bits of one word. The filters replace a
// map of all names, which would take most of a second to fill when a snapshot is installed.
type nameFilter struct {
	words [1 << filterWordBits]uint64
	added int // including names that have left the chunk
}

// With two names per word, about one chunk in 3,000 is searched in vain.
const (
	filterWordBits = 9
	bitsPerName    = 6
)

// nameBits is the word and the bits that stand for a name.
type nameBits struct{ word, mask uint64 }

func bitsOf(name string) nameBits {
	hash := xxhash.Sum64String(name)
	bits := nameBits{word: hash >> (64 - filterWordBits)}
	for range bitsPerName {
		bits.mask |= 1 << (hash % 64)
		hash /= 64
	}
	return bits
}

func (f *nameFilter) add(name string) {
	bits := bitsOf(name)
	f.words[bits.word] |= bits.mask
	f.added++
}

func (f *nameFilter) mayHave(bits nameBits) bool { return f.words[bits.word]&bits.mask == bits.mask }
