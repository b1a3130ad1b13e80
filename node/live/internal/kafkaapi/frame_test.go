package kafkaapi

import (
	"bytes"
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/kafka"
	"github.com/tapedeck/tapedeck/internal/kafkatest"
)

// readFrame is what a connection does with a request, without the waiting.
func readFrame(data []byte) (body kmsg.Request, charged int) {
	h, err := readFrameHeader(bytes.NewReader(data))
	a := apis()[h.key]
	if err == nil {
		charged, err = h.check(a, maxProduceBytes)
	}
	if err == nil && h.size <= len(data)-12 {
		body, _, _ = h.decode(a, data[12:12+h.size])
	}
	return body, charged
}

func encode(req kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1) }

func FuzzFrame(f *testing.F) {
	for key, a := range apis() {
		req := key.Request()
		req.SetVersion(a.maxVersion)
		f.Add(encode(req))
	}
	f.Add(encode(kafkatest.Produce("t", 0, kafkatest.Plain("a"))))
	f.Add(encode(kafkatest.Fetch("t", 1, 2)))
	f.Fuzz(func(t *testing.T, data []byte) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, charged := readFrame(data)
		runtime.ReadMemStats(&after)
		if used := int(after.TotalAlloc - before.TotalAlloc); used > charged+4<<20 {
			t.Fatalf("decoding allocated %d bytes, but %d were charged", used, charged)
		}
	})
}

func TestLimitsBeforeDecoding(t *testing.T) {
	produce := func(partitions int) kmsg.Request {
		req := kafkatest.Produce("t", 0, nil)
		req.Topics[0].Partitions = make([]kmsg.ProduceRequestTopicPartition, partitions)
		return req
	}
	for name, c := range map[string]struct {
		req  kmsg.Request
		fits bool
	}{
		"many partitions":     {produce(maxProduceEntries - 1), true},
		"too many partitions": {produce(maxProduceEntries), false},
		"large batch":         {kafkatest.Produce("t", 0, make([]byte, 2*defaultRequestBytes)), true},
		"large metadata":      {kafkatest.Metadata(make([]string, defaultRequestBytes/2)...), false},
		"large token":         {&kmsg.SASLAuthenticateRequest{SASLAuthBytes: make([]byte, openRequestBytes)}, false},
		"unknown API":         {&kmsg.EndTxnRequest{}, false},
		"unknown version":     {&kmsg.FetchRequest{Version: 12}, false},
	} {
		if body, _ := readFrame(encode(c.req)); (body != nil) != c.fits {
			t.Errorf("%s: decoded: %v", name, body != nil)
		}
	}
}

func FuzzDecompress(f *testing.F) {
	for _, c := range Codecs {
		f.Add(uint8(c.Type-1), c.Compress([]byte("records")))
	}
	f.Fuzz(func(t *testing.T, codec uint8, data []byte) {
		if raw, _ := decompress(kafka.Compression(codec%4+1), data); len(raw) > kafka.MaxBatchBytes {
			t.Fatalf("got %d bytes", len(raw))
		}
	})
}

func TestDecompressionIsBounded(t *testing.T) {
	large := make([]byte, kafka.MaxBatchBytes+1)
	for name, c := range Codecs {
		if _, err := decompress(c.Type, c.Compress(large)); err == nil || err.Code != kafka.MessageTooLarge {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
