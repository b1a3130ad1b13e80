package batch

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/model"
)

// IDAttribute holds the ID that a publisher gave a message. An empty value is no ID.
const IDAttribute = "tapedeck.id"

// StampHasIDs says that the log entry before this batch lists its IDs. It needs cluster version 8.
const StampHasIDs StampFlags = 1 << 8

// IsID reports whether the attribute holds an ID. The native API shows that as a field instead.
func (a Attribute) IsID() bool { return a.Name == IDAttribute && a.Value != "" }

// ID returns the message's ID, or "".
func (m *Message) ID() string {
	for i := range m.Attributes {
		if m.Attributes[i].Name == IDAttribute {
			return m.Attributes[i].Value
		}
	}
	return ""
}

// SetID gives the message an ID. Its attributes must be sorted.
func (m *Message) SetID(id string) {
	i, found := slices.BinarySearchFunc(m.Attributes, IDAttribute, func(a Attribute, name string) int {
		return strings.Compare(a.Name, name)
	})
	if found {
		m.Attributes[i].Value = id
		return
	}
	m.Attributes = slices.Insert(m.Attributes, i, Attribute{IDAttribute, id})
}

// IsDeduplicated reports whether the message is dropped if its partition remembers its ID.
func (m *Message) IsDeduplicated() bool { return !m.IsCopy && m.ID() != "" }

// PlacementKey returns the bytes that choose the message's partition: its key, or else the ID by which it is
// deduplicated. If they are empty, any partition will do.
func (m *Message) PlacementKey() []byte {
	if len(m.Key) > 0 || !m.IsDeduplicated() {
		return m.Key
	}
	return []byte(m.ID())
}

// IDHash stands for an ID in a partition's state. It is a stored format: xxh64 with the seeds 0 and 1.
type IDHash [2]uint64

func hashID(id []byte) IDHash {
	var second xxhash.Digest
	second.ResetWithSeed(1)
	_, _ = second.Write(id) // it never fails
	return IDHash{xxhash.Sum64(id), second.Sum64()}
}

// IDList names the messages of a batch that have an ID, in order. Each entry is the message's index (u32) and the
// IDHash (2 × u64).
type IDList []byte

const idEntrySize = 20

// Len returns the number of IDs.
func (l IDList) Len() int { return len(l) / idEntrySize }

// At returns entry i.
func (l IDList) At(i int) (index uint32, hash IDHash) {
	entry := l[i*idEntrySize:][:idEntrySize]
	return le.Uint32(entry), IDHash{le.Uint64(entry[4:]), le.Uint64(entry[12:])}
}

// Prefix returns the first n entries.
func (l IDList) Prefix(n int) IDList { return l[:n*idEntrySize] }

// Append adds an entry.
func (l IDList) Append(index uint32, hash IDHash) IDList {
	l = le.AppendUint32(l, index)
	l = le.AppendUint64(l, hash[0])
	return le.AppendUint64(l, hash[1])
}

// Check returns an error unless the list can belong to a batch of count messages.
func (l IDList) Check(count uint32) error {
	if len(l)%idEntrySize != 0 {
		return fmt.Errorf("%d bytes are not a list of IDs", len(l))
	}
	var lowest uint32
	for i := range l.Len() {
		index, _ := l.At(i)
		if index < lowest || index >= count {
			return fmt.Errorf("ID %d names message %d of %d, or is out of order", i, index, count)
		}
		lowest = index + 1
	}
	return nil
}

// IDsOf lists the messages that are deduplicated.
func IDsOf(messages []Message) (list IDList) {
	for i := range messages {
		if m := &messages[i]; m.IsDeduplicated() {
			list = list.Append(uint32(i), hashID([]byte(m.ID())))
		}
	}
	return list
}

// IDs lists the messages that have an ID.
func (v View) IDs(unpack Unpack) (IDList, error) {
	body, err := v.rawBody(unpack)
	if err != nil {
		return nil, err
	}
	list := make(IDList, 0, idEntrySize*min(v.Count(), model.MaxBatchIDs))
	for i := range v.Count() {
		_, size := v.Entry(int(i))
		if id := encodedID(body[:size]); len(id) > 0 {
			list = list.Append(i, hashID(id))
		}
		body = body[size:]
	}
	return list, nil
}

// encodedID is Message.ID for an encoded message.
func encodedID(message []byte) []byte {
	c := cutter{message, true}
	for n := c.skipToAttributes(); n > 0 && c.ok; n-- {
		name := c.take(c.u16())
		value := c.take(c.u16())
		if string(name) == IDAttribute {
			return value
		}
	}
	return nil
}

// Repeat is a message of a batch that was not stored, because an earlier message has its ID.
type Repeat struct {
	Index  uint32       // in the batch as it was sent
	Offset model.Offset // of the earlier message
}

// Locate returns the offset of message i of a batch as it was sent. Its repeats are in order, and its other messages
// were stored from base on.
func Locate(i int, base model.Offset, repeats []Repeat) (offset model.Offset, isRepeat bool) {
	earlier, isRepeat := slices.BinarySearchFunc(repeats, i, func(r Repeat, i int) int { return int(r.Index) - i })
	if isRepeat {
		return repeats[earlier].Offset, true
	}
	return base + model.Offset(i-earlier), false
}

// Decompressed returns an uncompressed copy of the batch, with the same stamp.
func (v View) Decompressed(unpack Unpack) (View, error) {
	body, err := v.rawBody(unpack)
	if err != nil {
		return nil, err
	}
	out := slices.Concat(v[:HeaderSize+TableEntry*int(v.Count())], body)
	le.PutUint16(out[42:], uint16(None))
	out.seal()
	return out, nil
}

// Without returns a copy of an uncompressed batch that lacks the repeats, which must leave a message. It keeps the
// stamp and the first sequence.
func (v View) Without(repeats []Repeat) (View, error) {
	rest, err := v.rawBody(nil)
	if err != nil {
		return nil, err
	}
	count := int(v.Count()) - len(repeats)
	out := make(View, HeaderSize+TableEntry*count, len(v))
	copy(out, v[:HeaderSize])
	table := out[HeaderSize:]
	for i := range int(v.Count()) {
		_, size := v.Entry(i)
		if len(repeats) > 0 && int(repeats[0].Index) == i {
			repeats = repeats[1:]
		} else {
			copy(table, v[HeaderSize+TableEntry*i:][:TableEntry])
			table = table[TableEntry:]
			out = append(out, rest[:size]...)
		}
		rest = rest[size:]
	}
	le.PutUint32(out[44:], uint32(count))
	le.PutUint32(out[76:], uint32(len(out.Body())))
	out.seal()
	return out.Clone(), nil // caches count a batch by its length, not its capacity
}

// seal writes the size and the checksum.
func (v View) seal() {
	le.PutUint32(v[36:], uint32(len(v)))
	le.PutUint32(v[32:], crc32.Checksum(v[36:], castagnoli))
}
