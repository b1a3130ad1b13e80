package kafkaapi

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"runtime"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
)

var servedAPIs = apis()

// readFrame is what a connection does with a request, without the waiting.
func readFrame(data []byte) (body kmsg.Request, charged int) {
	h, err := readFrameHeader(bytes.NewReader(data))
	a := servedAPIs[h.key]
	if err != nil || h.check(a, maxProduceBytes) != nil || h.size > len(data)-12 {
		return nil, 0
	}
	data = data[12 : 12+h.size]
	entries, err := h.produceEntries(data)
	if err == nil {
		body, _, _ = h.decode(a, data)
	}
	return body, h.size + h.decodeBound(a) + entries*admission.ListEntryBytes
}

func encode(req kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1) }

// fill gives every array of a request one element, and every string one byte.
func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case reflect.String:
		v.SetString("a")
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				fill(value)
			}
		}
	}
}

// sampleFrames returns a request of every served version.
func sampleFrames() (frames [][]byte) {
	for key, a := range servedAPIs {
		for version := a.minVersion; version <= a.maxVersion; version++ {
			req := key.Request()
			fill(reflect.ValueOf(req).Elem())
			req.SetVersion(version)
			frames = append(frames, encode(req))
		}
	}
	return frames
}

// checkAllocation fails if decoding takes more memory than the node has charged for the request.
func checkAllocation(t *testing.T, data []byte) kmsg.Request {
	const slack = 256 << 10 // for other goroutines, and for the requests that are charged only their size
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	body, charged := readFrame(data)
	runtime.ReadMemStats(&after)
	if used := int(after.TotalAlloc - before.TotalAlloc); used > charged+slack {
		t.Errorf("decoding %.40x allocated %d bytes, but %d were charged", data, used, charged)
	}
	return body
}

// pad appends zeros to a frame, so that large array lengths are plausible.
func pad(frame []byte, zeros int) []byte {
	frame = append(slices.Clone(frame), make([]byte, zeros)...)
	be.PutUint32(frame, uint32(len(frame)-4))
	return frame
}

func FuzzFrame(f *testing.F) {
	for _, frame := range sampleFrames() {
		f.Add(frame, uint16(0))
	}
	f.Fuzz(func(t *testing.T, data []byte, zeros uint16) {
		if zeros > 0 && len(data) >= 4 {
			data = pad(data, int(zeros))
		}
		if body := checkAllocation(t, data); body != nil {
			if again, _ := readFrame(encode(body)); again == nil || !bytes.Equal(encode(again), encode(body)) {
				t.Fatalf("%+v changed to %+v when it was encoded and decoded again", body, again)
			}
		}
	})
}

func TestArrayLengthsCannotExceedTheCharge(t *testing.T) {
	const zeros = 32 << 10
	for _, frame := range sampleFrames() {
		if body, _ := readFrame(frame); body == nil {
			t.Errorf("cannot decode %x", frame)
		}
		for at := 12; at+4 <= len(frame); at++ {
			if frame[at] == 2 { // one element, in a flexible version
				checkAllocation(t, pad(slices.Concat(frame[:at], binary.AppendUvarint(nil, zeros/4), frame[at+1:]), zeros))
			}
			if be.Uint32(frame[at:]) == 1 {
				data := pad(frame, zeros)
				be.PutUint32(data[at:], zeros)
				checkAllocation(t, data)
			}
		}
	}
}

// The smallest tagged field takes two bytes, and makes kmsg allocate a map.
func TestTaggedFieldsCannotExceedTheCharge(t *testing.T) {
	for _, frame := range sampleFrames() {
		req, _ := readFrame(frame)
		if !req.IsFlexible() {
			continue
		}
		for path := range 32 {
			tagged, _ := readFrame(frame)
			if addTags(reflect.ValueOf(tagged).Elem(), &path) {
				checkAllocation(t, encode(tagged))
			}
		}
	}
}

// addTags goes to the n-th list of structures or set of tags. It fills the list with empty elements that have one
// tag each, or the set with many tags.
func addTags(v reflect.Value, n *int) bool {
	const count = 4000
	for field, value := range v.Fields() {
		tags, isTags := value.Addr().Interface().(*kmsg.Tags)
		isList := field.Type.Kind() == reflect.Slice && field.Type.Elem().Kind() == reflect.Struct
		if isTags || isList {
			*n--
		}
		switch {
		case isTags && *n < 0:
			for i := range uint32(count) {
				tags.Set(10+i, nil)
			}
			return true
		case isList && *n < 0:
			value.Set(reflect.MakeSlice(field.Type, count, count))
			for _, element := range value.Seq2() {
				element.FieldByName("UnknownTags").Addr().Interface().(*kmsg.Tags).Set(10, nil)
			}
			return true
		case isList && value.Len() > 0 && addTags(value.Index(0), n):
			return true
		}
	}
	return false
}

func TestSplicedFetchEqualsItsEncoding(t *testing.T) {
	chunks := [][][]byte{nil, {[]byte("ab"), bytes.Repeat([]byte("c"), 300)}, nil, {[]byte("d")}}
	for version := servedAPIs[kmsg.Fetch].minVersion; version <= servedAPIs[kmsg.Fetch].maxVersion; version++ {
		response := func(withRecords bool) *kmsg.FetchResponse {
			resp := &kmsg.FetchResponse{Version: version, Topics: []kmsg.FetchResponseTopic{{Topic: "a"}, {}, {Topic: "bc"}}}
			for i, records := range chunks {
				p := kmsg.NewFetchResponseTopicPartition()
				p.RecordBatches = []byte{}
				if withRecords {
					p.RecordBatches = append(p.RecordBatches, slices.Concat(records...)...)
				}
				topic := &resp.Topics[i/3*2]
				topic.Partitions = append(topic.Partitions, p)
			}
			return resp
		}
		got := slices.Concat(spliceRecords(appendResponse(nil, 7, response(false)), response(false), chunks)...)
		if want := appendResponse(nil, 7, response(true)); !bytes.Equal(got, want) {
			t.Errorf("version %d:\n got %x\nwant %x", version, got, want)
		}
	}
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
		"unknown version":     {&kmsg.FetchRequest{Version: 19}, false},
	} {
		if body, _ := readFrame(encode(c.req)); (body != nil) != c.fits {
			t.Errorf("%s: decoded: %v", name, body != nil)
		}
	}
}
