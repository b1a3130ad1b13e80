package kafkaapi

import (
	"bufio"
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

// spliceRecords inserts each partition's records into the frame of a Fetch response that was encoded
// without them, so that they are not copied. Before version 12, all partitions take the same number of
// bytes, which end with the length of the records.
func spliceRecords(frame []byte, resp *kmsg.FetchResponse, records [][][]byte) (parts [][]byte) {
	size := func(topics ...kmsg.FetchResponseTopic) int {
		return len(appendResponse(nil, 0, &kmsg.FetchResponse{Version: resp.Version, Topics: topics}))
	}
	end, total, start := size(), len(frame)-4, 0
	topicBytes := size(kmsg.FetchResponseTopic{}) - end
	partitionBytes := size(kmsg.FetchResponseTopic{Partitions: make([]kmsg.FetchResponseTopicPartition, 1)}) -
		topicBytes - end
	for _, t := range resp.Topics {
		end += topicBytes + len(t.Topic)
		for _, chunks := range records[:len(t.Partitions)] {
			if end += partitionBytes; len(chunks) == 0 {
				continue
			}
			length := 0
			for _, chunk := range chunks {
				length += len(chunk)
			}
			be.PutUint32(frame[end-4:], uint32(length))
			parts = append(append(parts, frame[start:end]), chunks...)
			start, total = end, total+length
		}
		records = records[len(t.Partitions):]
	}
	be.PutUint32(frame, uint32(total))
	return append(parts, frame[start:])
}

// joinBytes is the size up to which the parts of a response are copied into one write.
const joinBytes = 16 << 10

func writeParts(socket net.Conn, parts [][]byte) error {
	if len(parts) == 1 {
		_, err := patientWriter{socket}.Write(parts[0])
		return err
	}
	w := bufio.NewWriterSize(patientWriter{socket}, joinBytes)
	for _, part := range parts {
		_, _ = w.Write(part) // Flush returns the error
	}
	return w.Flush()
}

type patientWriter struct{ net.Conn }

func (w patientWriter) Write(p []byte) (int, error) { return callnet.WritePatiently(w.Conn, p) }
