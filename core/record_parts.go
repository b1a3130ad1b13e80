package core

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/wire"
)

// A record that could exceed the journal's limit is written as consecutive records of type
// RecordPart. It takes effect with its last part, so a crash between two parts loses the whole record, like a torn
// write. A part's payload is:
//
//	type of the whole record | its bytes | offset of the part | data

const (
	// wholeRecordBytes is the largest payload of one record. It is above the batches that can be in flight for a group.
	wholeRecordBytes = 32 << 20
	recordPartBytes  = 4 << 20
)

type partHeader struct {
	kind          RecordType
	total, offset uint64 // bytes
}

// Code implements wire.Coder.
func (h *partHeader) Code(c *wire.Codec) {
	wire.Uint(c, &h.kind)
	wire.Uint(c, &h.total)
	wire.Uint(c, &h.offset)
}

// partBytes returns the size of a record's parts, or 0 to write it whole.
func (j *journalState) partBytes(rec *JournalRecord) int {
	holdsRaftState := rec.Type == RecordReady || rec.Type == RecordBase
	if !holdsRaftState {
		return 0
	}
	switch size := rec.Payload.Len(); {
	case size > wholeRecordBytes:
		return recordPartBytes
	case j.cfg.Choice.Rare(choice.RecordInParts):
		return size/2 + 1
	}
	return 0
}

// appendParts is append for a record in parts. It returns the sequence of the last one.
func (j *journalState) appendParts(rec JournalRecord, partBytes int, sync bool, m *member, then func()) uint64 {
	header := partHeader{kind: rec.Type, total: uint64(rec.Payload.Len())}
	rest := rec.Payload
	rec.Type = RecordPart
	for {
		var data wire.Pieces
		data, rest = cutPieces(rest, partBytes)
		rec.Payload = append(wire.Pieces{wire.Encode(&header)}, data...)
		header.offset += uint64(data.Len())
		if header.offset == header.total {
			return j.append(rec, sync, m, then)
		}
		j.append(rec, false, m, nil)
	}
}

// cutPieces returns up to n bytes and the rest, without copying any.
func cutPieces(p wire.Pieces, n int) (head, rest wire.Pieces) {
	for i, b := range p {
		if len(b) > n {
			return append(head, b[:n]), append(wire.Pieces{b[n:]}, p[i+1:]...)
		}
		head = append(head, b)
		n -= len(b)
	}
	return head, nil
}

// partialRecord holds the parts that recovery has read of a record.
type partialRecord struct {
	next partHeader // that the next part must have
	data wire.Pieces
}

// add takes a part, and returns the whole record after its last one.
func (r *partialRecord) add(part *JournalRecord) (*JournalRecord, error) {
	c := wire.Codec{Buf: part.Payload.Join(), Decoding: true}
	var header partHeader
	header.Code(&c)
	if c.Err != nil {
		return nil, c.Err
	}
	if header.offset == 0 { // earlier parts are from before a crash
		*r = partialRecord{next: header}
	}
	if header != r.next || uint64(len(c.Buf)) > header.total-header.offset {
		return nil, fmt.Errorf("a part with %d bytes at offset %d of %d follows offset %d of %d",
			len(c.Buf), header.offset, header.total, r.next.offset, r.next.total)
	}
	r.data = append(r.data, c.Buf)
	r.next.offset += uint64(len(c.Buf))
	if r.next.offset < header.total {
		return nil, nil
	}
	whole := *part
	whole.Type = header.kind
	whole.Payload = r.data
	*r = partialRecord{}
	return &whole, nil
}
