package batch

import "fmt"

// Scan calls visit for the messages with indexes in [first, end), until it returns false. The message and its
// attribute slice are reused between calls, so the memory does not depend on the number of messages.
//
// If a batch without StampVerified has a message that cannot be decoded, Scan fails without calling visit.
func (v View) Scan(unpack Unpack, first, end int, visit func(i int, m *Message) bool) error {
	body, err := v.decodableBody(unpack)
	if err != nil {
		return err
	}
	end = min(end, int(v.Count()))
	pos := v.rawBytes(0, min(first, end))
	var m Message
	for i := first; i < end; i++ {
		_, size := v.Entry(i)
		next := pos + int(size)
		if next > len(body) {
			return errTableExceedsBody
		}
		m.Attributes = m.Attributes[:0]
		if err := decodeMessage(body[pos:next:next], &m); err != nil {
			return fmt.Errorf("message %d of %d: %w", i, v.Count(), err)
		}
		if !visit(i, &m) {
			break
		}
		pos = next
	}
	return nil
}

// decodableBody returns the decompressed body, and verifies it unless a gateway has done so.
func (v View) decodableBody(unpack Unpack) ([]byte, error) {
	if v.isVerified() {
		return v.unpackBody(unpack)
	}
	body, _, err := v.verifiedBody(unpack)
	return body, err
}

func (v View) isVerified() bool { return v.StampFlags()&StampVerified != 0 }

// rawBytes returns the size of the messages [first, end) in the decompressed body.
func (v View) rawBytes(first, end int) int {
	size := 0
	table := v[HeaderSize+TableEntry*first : HeaderSize+TableEntry*end]
	for ; len(table) >= TableEntry; table = table[TableEntry:] {
		size += int(le.Uint32(table[4:]))
	}
	return size
}
