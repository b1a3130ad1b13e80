package kafka

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

var noProducer = kmsg.RecordBatch{ProducerID: -1}

// roundTrip stores an accepted batch, and compares what kmsg decodes before and after.
func roundTrip(t rapid.TB, data []byte, b *Batch) {
	for _, m := range b.Messages {
		// Kafka's default limit is 12 bytes higher than Tapedeck's.
		if err := m.Check("message", len(data)-12); err != nil {
			t.Fatalf("a topic that Kafka's limit allows this batch for refuses it: %v", err)
		}
	}
	stored, err := batch.Parse(b.Publish("t", 0, batch.None, nil).Batch)
	if err != nil {
		t.Fatal(err)
	}
	stored.Stamp(0, 12345)
	fetched, err := new(Encoder).Append(nil, &call.FetchResult{Batches: []batch.View{stored}, Next: stored.Next()})
	if err != nil {
		t.Fatal(err)
	}
	got, err := kafkatest.Records(fetched)
	clear(data[:8]) // the base offset
	// The topic decides the timestamp type, whatever the producer has set.
	data[atAttributes+1] &^= appendTimeBit
	data = kafkatest.Seal(data)
	if want, invalid := kafkatest.Records(data); err != nil || invalid == nil && !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v (%v), want %+v", got, err, want)
	}
}

func TestRecordsRoundTrip(t *testing.T) {
	field := rapid.OneOf(rapid.Just([]byte(nil)), rapid.Just([]byte{}), rapid.Just([]byte("a")),
		rapid.SliceOf(rapid.Byte()))
	header := rapid.Custom(func(t *rapid.T) kmsg.Header {
		name := rapid.OneOf(rapid.SampledFrom([]string{"", "a", "b", "\xff", ExtrasAttribute, strings.Repeat("n", 257)}),
			rapid.StringMatching("[a-z,:]{1,3}"))
		return kmsg.Header{Key: name.Draw(t, "name"), Value: field.Draw(t, "value")}
	})
	record := rapid.Custom(func(t *rapid.T) kmsg.Record {
		return kmsg.Record{Key: field.Draw(t, "key"), Value: field.Draw(t, "value"),
			TimestampDelta64: rapid.Int64().Draw(t, "time"), Headers: rapid.SliceOfN(header, 0, 80).Draw(t, "headers")}
	})
	rapid.Check(t, func(t *rapid.T) {
		data := kafkatest.Batch(noProducer, nil, rapid.SliceOfN(record, 1, 4).Draw(t, "records")...)
		b, err := DecodeBatch(data, nil)
		if err != nil {
			t.Fatal(err)
		}
		roundTrip(t, data, b)
	})
}

func TestLargeRecordsRoundTripWithinTheLimit(t *testing.T) {
	const fillsAPart = (maxAttributeValueBytes - len("bytes:YQ:")) * 3 / 4
	records := kafkatest.LargeRecords()
	for size := fillsAPart - 8; size < fillsAPart+8; size++ {
		h := kmsg.Header{Key: "a", Value: bytes.Repeat([]byte{0xff}, size)}
		long := kmsg.Header{Key: "a", Value: make([]byte, 2*size)}
		records = append(records, kmsg.Record{Headers: []kmsg.Header{h, long, h}})
	}
	for _, count := range []int{maxUnlistedHeaders, maxUnlistedHeaders + 1, model.MaxAttributes} {
		sorted := kmsg.Record{Value: []byte{}, TimestampDelta64: 1}
		for i := range count {
			sorted.Headers = append(sorted.Headers, kmsg.Header{Key: string(rune('0' + i)), Value: []byte{}})
		}
		records = append(records, sorted)
	}
	for i, r := range records {
		data := kafkatest.Batch(noProducer, nil, r)
		b, err := DecodeBatch(data, nil)
		if err != nil {
			t.Fatal(err)
		}
		roundTrip(t, data, b)
		if b.Messages[0].Check("message", (len(data)-headerBytes)*3/4) == nil {
			t.Errorf("record %d passes a limit that it exceeds", i)
		}
	}
}

func FuzzDecodeBatch(f *testing.F) {
	f.Add(kafkatest.Plain("a", ""))
	f.Add(kafkatest.Batch(noProducer, nil, kmsg.Record{Key: []byte{}, Headers: []kmsg.Header{{Key: "b"}, {Key: "a"}}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) >= headerBytes {
			data = kafkatest.Seal(bytes.Clone(data))
		}
		refuse := func(Compression, []byte) ([]byte, *Error) { return nil, Errorf(InvalidRecord, "compressed") }
		if b, err := DecodeBatch(data, refuse); err == nil {
			roundTrip(t, data, b)
		}
	})
}

// Any native publisher can set the reserved attribute.
func FuzzExtras(f *testing.F) {
	for _, extras := range []string{"tombstone", "empty-key", "attr:YQ,attr:YQ", "time:x", "bytes:YQ:!", "null:YQ,",
		"parts:0", "parts:1", "parts:-1", "parts:1,parts:1"} {
		f.Add(extras)
	}
	f.Fuzz(func(t *testing.T, extras string) {
		b := Batch{Messages: []batch.Message{{Key: []byte("k"), Payload: []byte("v"),
			Attributes: []batch.Attribute{{Name: "a", Value: "1"}, {Name: ExtrasAttribute, Value: extras},
				{Name: partPrefix + "1", Value: extras}}}}}
		records, err := kafkatest.Records(b.Encode(nil))
		kept := func(h kmsg.Header) bool { return h.Key == "a" && string(h.Value) == "1" }
		if err != nil || string(records[0].Key)+string(records[0].Value) != "kv" ||
			!slices.ContainsFunc(records[0].Headers, kept) {
			t.Fatalf("got %+v, %v", records, err)
		}
	})
}

// The attributes are stored, so they must not change.
func TestStoredForm(t *testing.T) {
	h := func(name, value string) kmsg.Header { return kmsg.Header{Key: name, Value: []byte(value)} }
	v := []byte("v")
	for want, r := range map[string]kmsg.Record{
		"[{a 1} {b 2}]": {TimestampDelta64: 1, Value: v, Headers: []kmsg.Header{h("a", "1"), h("b", "2")}},
		"[{tapedeck.kafka tombstone,empty-key,time:0}]": {Key: []byte{}},
		"[{b 2} {a 1} {tapedeck.kafka attr:Yg,attr:YQ,bytes:YQ:_w,null:Yw}]": {TimestampDelta64: 1, Value: v,
			Headers: []kmsg.Header{h("b", "2"), h("a", "1"), h("a", "\xff"), {Key: "c"}}},
	} {
		if b, err := DecodeBatch(kafkatest.Batch(noProducer, nil, r), nil); err != nil {
			t.Error(err)
		} else if got := fmt.Sprint(b.Messages[0].Attributes); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestStoredParts(t *testing.T) {
	r := kmsg.Record{TimestampDelta64: 1, Headers: []kmsg.Header{{Key: "b"}, {Key: "a", Value: make([]byte, 40_000)}}}
	b, _ := DecodeBatch(kafkatest.Batch(noProducer, nil, r), nil)
	var got []string
	for _, a := range b.Messages[0].Attributes {
		got = append(got, fmt.Sprintf("%s=%.17s/%d", a.Name, a.Value, len(a.Value)))
	}
	want := []string{"tapedeck.kafka.1=null:Yg/7", "tapedeck.kafka.2=bytes:YQ:AAAAAAAA/32768",
		"tapedeck.kafka.3=more:AAAAAAAAAAAA/20580", "tapedeck.kafka=tombstone,parts:3/17"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestInvalidBatches(t *testing.T) {
	set := func(at int, value byte) []byte {
		data := kafkatest.Plain("a")
		data[at] = value
		return data
	}
	one := func(r kmsg.Record) []byte { return kafkatest.Batch(noProducer, nil, r) }
	for name, c := range map[string]struct {
		data []byte
		want Code
	}{
		"empty":          {nil, InvalidRecord},
		"no records":     {kafkatest.Plain(), InvalidRecord},
		"two batches":    {append(kafkatest.Plain("a"), kafkatest.Plain("b")...), InvalidRecord},
		"trailing bytes": {kafkatest.Seal(append(kafkatest.Plain("a"), 0)), InvalidRecord},
		"old format":     {set(atMagic, 1), UnsupportedForMessageFormat},
		"damaged":        {set(headerBytes+3, 9), CorruptMessage},
		"huge count":     {kafkatest.Seal(set(atCount, 0x7f)), InvalidRecord},
		"transactional":  {kafkatest.Seal(set(atAttributes+1, 0x10)), InvalidRecord},
		"unknown codec":  {kafkatest.Seal(set(atAttributes+1, 5)), UnsupportedCompressionType},
		"named producer": {kafkatest.Batch(kmsg.RecordBatch{ProducerID: 1}, nil, kmsg.Record{}), InvalidProducerIDMapping},
		"many headers":   {one(kmsg.Record{Headers: make([]kmsg.Header, maxBatchHeaders+1)}), MessageTooLarge},
	} {
		if _, err := DecodeBatch(c.data, nil); err == nil || err.Code != c.want {
			t.Errorf("%s: got %+v, want code %d", name, err, c.want)
		}
	}
}

func TestWiden(t *testing.T) {
	for _, c := range []struct{ sent, expected, want model.Sequence }{
		{5, 1000, 0}, // an old retry
		{0, sequenceSpan, sequenceSpan},
		{10, sequenceSpan - 10, sequenceSpan + 10},                   // ahead of the batch that wraps
		{sequenceSpan - 10, 3*sequenceSpan + 5, 3*sequenceSpan - 10}, // a retry from before the wrap
	} {
		got, ok := Widen(c.sent, &model.Error{Reason: model.ReasonSequenceTooOld, Expected: uint64(c.expected)})
		if ok != (c.want != 0) || ok && got != c.want {
			t.Errorf("%+v: got %d, %v", c, got, ok)
		}
	}
}
