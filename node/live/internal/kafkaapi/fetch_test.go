package kafkaapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	core "github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
)

func TestFetchBoundsAndErrors(t *testing.T) {
	c := start(t, 1)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a", "b", "c")), 0, 0)
	var got []string
	for _, p := range c.fetch(kafkatest.Fetch("t", 1, 0, 1, 0)) {
		got = append(got, fmt.Sprintf("%d %d %d [%s]", p.ErrorCode, p.HighWatermark, p.LastStableOffset, values(p)))
	}
	equal(t, "code, high watermark, stable offset, records", strings.Join(got, "; "),
		"0 3 3 [1=b 2=c]; 0 0 0 []; 1 -1 -1 []; 3 -1 -1 []")
	full := kafkatest.Fetch("t", 0, 1)
	full.MaxBytes = 1
	equal(t, "beyond the end, in a full response", c.fetch(full)[1].ErrorCode, int16(kafka.OffsetOutOfRange))
	equal(t, "negative offset", c.fetch(kafkatest.Fetch("t", -1))[0].ErrorCode, int16(kafka.OffsetOutOfRange))

	for timestamp, want := range map[int64]int64{-2: 0, -1: 3, 0: 0, 1 << 62: -1} {
		p := call[*kmsg.ListOffsetsResponse](c.conn, kafkatest.ListOffsets("t", timestamp)).Topics[0].Partitions[0]
		equal(t, fmt.Sprint("offset at ", timestamp), [2]int64{int64(p.ErrorCode), p.Offset}, [2]int64{0, want})
	}
}

func TestSizeLimitsSkipNothing(t *testing.T) {
	c := start(t, 1)
	large := strings.Repeat("x", 1000)
	for partition := range int32(2) {
		c.produce(kafkatest.Produce("t", partition, kafkatest.Plain(large, "b", large, "d")), 0, 0)
	}
	req := kafkatest.Fetch("t", 0, 0)
	req.MaxBytes = 1
	got := c.fetch(req)
	equal(t, "the first record fits any limit", values(got[0])+";"+values(got[1]), "0=xxxxxxxx;")
	req = kafkatest.Fetch("t", 1)
	req.Topics[0].Partitions[0].PartitionMaxBytes = 500
	equal(t, "a prefix", values(c.fetch(req)[0]), "1=b")
}

func TestLongPoll(t *testing.T) {
	polls := make(chan struct{}, 10)
	c := start(t, 3, func(cfg *live.Config) {
		cfg.Intercept = func(req core.Client, handle handler) (core.ClientResult, *model.Error) {
			if l, ok := req.(*core.LocatePartitions); ok && l.Wait > 1e9 {
				polls <- struct{}{}
			}
			return handle()
		}
	})
	req := kafkatest.Fetch("t", 0, 0, 0)
	req.MaxWaitMillis = 20
	equal(t, "an empty poll", c.fetch(req)[1].HighWatermark, 0)

	req.MaxWaitMillis, req.MinBytes = 1<<31-1, 100 // more than one batch
	correlation, other := must(c.Send(req)), c.dial("n2")
	for partition := range int32(2) {
		<-polls
		other.produce(kafkatest.Produce("t", partition+1, kafkatest.Plain("a")), 0, 0)
	}
	resp := &kmsg.FetchResponse{Version: req.Version}
	equal(t, "error", c.Receive(correlation, resp), nil)
	got := resp.Topics[0].Partitions
	equal(t, "records", values(got[0])+";"+values(got[1])+";"+values(got[2]), ";0=a;0=a")
}

func TestEveryFetchVersion(t *testing.T) {
	c := start(t, 1)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a")), 0, 0)
	c.produce(kafkatest.Produce("t", 2, kafkatest.Plain(strings.Repeat("x", 100_000), "b")), 0, 0)
	req := kafkatest.Fetch("missing", 0)
	req.Topics = append(req.Topics, kafkatest.Fetch("t", 0, 0, 0).Topics[0], kafkatest.Fetch("t").Topics[0],
		kafkatest.Fetch("t", 0, 0).Topics[0])
	for req.Version = 4; req.Version <= 11; req.Version++ {
		got := ""
		for _, topic := range call[*kmsg.FetchResponse](c.conn, req).Topics {
			for _, p := range topic.Partitions {
				got += fmt.Sprintf("%s/%d[%s]", topic.Topic, p.Partition, values(p))
			}
		}
		equal(t, fmt.Sprint("version ", req.Version), got, "missing/0[]t/0[0=a]t/1[]t/2[0=xxxxxxxx 1=b]t/0[0=a]t/1[]")
	}
}

// Each partition's records are too small for the response budget, but their sum must count.
func TestClientThatDoesNotReadHoldsOnlyResponseMemory(t *testing.T) {
	const size, copies = 60_000, 250
	c := start(t, 1)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain(strings.Repeat("x", size))), 0, 0)
	req := kafkatest.Fetch("t", 0)
	req.Topics[0].Partitions = slices.Repeat(req.Topics[0].Partitions, copies)
	req.MaxWaitMillis = 60_000 // a busy machine then has time to read them all
	must(c.Send(req))
	must(c.Send(req))
	gauge := func(name string) (value float64) {
		_, rest, _ := strings.Cut(must(c.native.Metrics(t.Context(), c.Addresses()[0])), "\n"+name)
		must(fmt.Sscan(rest[strings.Index(rest, " "):], &value))
		return value
	}
	eventually(t, "the response is charged", func() bool { return gauge("tapedeck_answers_bytes") >= size*copies })
	eventually(t, "no request is charged", func() bool { return gauge("tapedeck_requests_bytes") == 0 })
	equal(t, "close", c.Conn.Close(), nil)
	eventually(t, "the response is released", func() bool { return gauge("tapedeck_answers_bytes") == 0 })
}

func TestFetchPassesGaps(t *testing.T) {
	c := start(t, 1)
	var records []kmsg.Record
	for _, key := range "aabbbcc" {
		records = append(records, kmsg.Record{Key: []byte{byte(key)}, Value: []byte{byte(key)}})
	}
	records[6].Value = nil
	c.createTopic("u", 1, 1, "cleanup.policy=compact", "max.compaction.lag.ms=1000")
	c.produce(kafkatest.Produce("u", 0, kafkatest.Batch(kmsg.RecordBatch{ProducerID: -1, FirstTimestamp: 1}, nil,
		records...)), 0, 0)
	eventually(t, "the topic is compacted", func() bool {
		return values(c.fetch(kafkatest.Fetch("u", 0))[0]) == "1=a 4=b 6="
	})
	equal(t, "from a gap", values(c.fetch(kafkatest.Fetch("u", 2))[0]), "4=b 6=")
	if r := must(kafkatest.Records(c.fetch(kafkatest.Fetch("u", 5))[0].RecordBatches)); r[0].Value != nil {
		t.Errorf("the tombstone has the value %q", r[0].Value)
	}
	for timestamp, want := range map[int64]int64{-2: 0, -1: 7, 0: 1} {
		p := call[*kmsg.ListOffsetsResponse](c.conn, kafkatest.ListOffsets("u", timestamp)).Topics[0].Partitions[0]
		equal(t, fmt.Sprint("offset at ", timestamp), [2]int64{int64(p.ErrorCode), p.Offset}, [2]int64{0, want})
	}
}

func TestAnEmptyKeyIsCompactedLikeAnyOther(t *testing.T) {
	c := start(t, 1)
	c.createTopic("u", 1, 1, "cleanup.policy=compact", "max.compaction.lag.ms=1000")
	records := []kmsg.Record{{Key: []byte{}, Value: []byte("old")}, {Key: []byte{}}, {Key: []byte{}, Value: []byte("new")},
		{Key: []byte("k"), Value: []byte("other")}}
	c.produce(kafkatest.Produce("u", 0, kafkatest.Batch(kmsg.RecordBatch{ProducerID: -1, FirstTimestamp: 1}, nil,
		records...)), 0, 0)
	eventually(t, "the topic is compacted", func() bool {
		return values(c.fetch(kafkatest.Fetch("u", 0))[0]) == "2=new 3=other"
	})
	if r := must(kafkatest.Records(c.fetch(kafkatest.Fetch("u", 0))[0].RecordBatches)); r[0].Key == nil {
		t.Error("the empty key reads back as null")
	}
}
