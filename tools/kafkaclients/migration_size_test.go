//go:build integration

package kafkaclients

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// The compressed topic takes about a third of its retention.bytes, and would exceed it without compression.
const (
	compressedTopic   = "events"
	compressedRecords = 40_000
	compressedLimit   = 5 << 20
)

func (s side) fillCompressed() {
	configs := map[string]*string{"retention.bytes": new(fmt.Sprint(compressedLimit)), "retention.ms": new("-1")}
	must(s.admin.CreateTopic(s.context(), 1, -1, configs, compressedTopic))
	events := kafkatest.Events(2 * compressedRecords)
	records := make([]*kgo.Record, compressedRecords)
	for i := range records {
		first, second := events[2*i], events[2*i+1]
		records[i] = &kgo.Record{Topic: compressedTopic, Key: first.Key,
			Value: fmt.Appendf(nil, "[%s,%s]", first.Value, second.Value)}
	}
	producer := s.franz(kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	check(s.t, producer.ProduceSync(s.context(), records...).FirstErr())
}

// compressedBytes returns the size of the largest replica.
func (s side) compressedBytes() (size int64) {
	for _, dirs := range must(s.admin.DescribeAllLogDirs(s.context(), kadm.TopicsSet{compressedTopic: {0: {}}})) {
		size = max(size, dirs.Size())
	}
	return size
}

func (s side) checkCompressedCopy(source side) {
	s.eventually(s.context(), func() error {
		if end := s.ends(compressedTopic)[compressedTopic][0].Offset; end < compressedRecords {
			return fmt.Errorf("the copy of %s ends at offset %d", compressedTopic, end)
		}
		return nil
	})
	if start := must(s.admin.ListStartOffsets(s.context(), compressedTopic))[compressedTopic][0].Offset; start != 0 {
		s.t.Errorf("retention has deleted %d records of the copy of %s", start, compressedTopic)
	}
	got, want := s.compressedBytes(), source.compressedBytes()
	s.t.Logf("%s has %d bytes in the source, and %d in the copy", compressedTopic, want, got)
	if got == 0 || got > want*3/2 {
		s.t.Errorf("the copy of %s has %d bytes, want about %d", compressedTopic, got, want)
	}
}
