package kafkaapi

import (
	"bufio"
	"encoding/binary"
	"math/bits"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/net/callnet"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
)

// recordBuffers are reused, by the power of two of their capacity. Clearing and collecting a new
// buffer costs as much as filling it.
var recordBuffers [23]sync.Pool

// borrowRecords returns an empty buffer with room for size bytes. release puts it back.
func borrowRecords(size int) (buffer []byte, release func()) {
	class := bits.Len(uint(size - 1))
	if size < admission.LargeResponseBytes || class >= len(recordBuffers) {
		return make([]byte, 0, size), func() {}
	}
	b, ok := recordBuffers[class].Get().(*[]byte)
	if !ok {
		b = new(make([]byte, 0, 1<<class))
	}
	return *b, func() { recordBuffers[class].Put(b) }
}

// keepBorrowed holds a borrowed buffer until the response is written, unless its contents are nil or have outgrown it.
func (r *request) keepBorrowed(buffer, contents []byte, release func()) {
	if cap(contents) == cap(buffer) {
		r.hold(release)
	} else {
		release()
	}
}

// spliceRecords inserts each partition's records into the frame of a Fetch response that was encoded
// without them, so that they are not copied. The fields before a partition's records have a fixed size, because
// the response has no tagged fields and no aborted transactions.
func spliceRecords(frame []byte, resp *kmsg.FetchResponse, records [][][]byte) (parts [][]byte) {
	const headerBytes = 8 // size and correlation ID
	s := scanner{rest: frame[headerBytes:], flexible: resp.IsFlexible()}
	since := func(version int16, bytes int) {
		if resp.Version >= version {
			s.take(bytes)
		}
	}
	s.skipTags()
	s.take(4)   // throttle time
	since(7, 6) // error code, session ID
	start, total := 0, len(frame)-4
	for range s.length() {
		if resp.Version >= fetchByID {
			s.take(len(uuid{}))
		} else {
			s.text()
		}
		for range s.length() {
			s.take(22)   // index, error code, high watermark, last stable offset
			since(5, 8)  // log start
			s.length()   // aborted transactions
			since(11, 4) // preferred replica
			lengthAt := len(frame) - len(s.rest)
			s.length()
			lengthEnd := len(frame) - len(s.rest)
			s.skipTags()
			chunks := records[0]
			records = records[1:]
			size := 0
			for _, chunk := range chunks {
				size += len(chunk)
			}
			if size == 0 {
				continue
			}
			length := s.appendLength(nil, size)
			parts = append(append(parts, frame[start:lengthAt], length), chunks...)
			total += size + len(length) - (lengthEnd - lengthAt)
			start = lengthEnd
		}
		s.skipTags()
	}
	be.PutUint32(frame, uint32(total))
	return append(parts, frame[start:])
}

// appendLength is the inverse of length.
func (s *scanner) appendLength(dst []byte, n int) []byte {
	if s.flexible {
		return binary.AppendUvarint(dst, uint64(n)+1)
	}
	return be.AppendUint32(dst, uint32(n))
}

// joinBytes is the size up to which the parts of a response are copied into one write.
const joinBytes = 16 << 10

func writeParts(socket net.Conn, parts [][]byte) error {
	if len(parts) == 1 {
		_, err := patientWriter{socket}.Write(parts[0])
		return err
	}
	size := 0
	for _, part := range parts {
		size += len(part)
	}
	w := bufio.NewWriterSize(patientWriter{socket}, min(size, joinBytes))
	for _, part := range parts {
		_, _ = w.Write(part) // Flush returns the error
	}
	return w.Flush()
}

type patientWriter struct{ net.Conn }

func (w patientWriter) Write(p []byte) (int, error) { return callnet.WritePatiently(w.Conn, p) }
