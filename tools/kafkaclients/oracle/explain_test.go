//go:build integration

package oracle

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

func TestIntegrationOnlyASizeLimitExplainsAnOmittedPartition(t *testing.T) {
	type partitions = []kmsg.FetchResponseTopicPartition
	batch := kafkatest.Batch(kmsg.RecordBatch{}, func(raw []byte) []byte { return raw }, kmsg.Record{})
	first := partitions{{Partition: 0, RecordBatches: batch}}
	both := partitions{first[0], {Partition: 1, RecordBatches: batch}}
	withNewBounds := partitions{first[0], {Partition: 1, HighWatermark: 1}}
	const small, large = 200, 1 << 20
	for _, c := range []struct {
		name         string
		maxBytes     int32
		epoch        int32
		theirs, ours partitions
		isListed     bool
	}{
		{"room for another partition", small, 1, first, both, true},
		{"no room for it", small, 1, both, first, true},
		{"a large limit", large, 1, both, first, false},
		{"a full request", small, 0, both, first, false},
		{"omitted bounds", small, 1, withNewBounds, first, false},
		{"no records at all", small, 1, first, nil, false},
	} {
		req := &kmsg.FetchRequest{Version: 11, MaxBytes: c.maxBytes, SessionEpoch: c.epoch}
		s := &sequence{translation: newTranslation()}
		if c.epoch > 0 {
			s.sessionRequests = []kmsg.Request{req}
		}
		response := func(p partitions) kmsg.Response {
			return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Topic: "a", Partitions: slices.Clone(p)}}}
		}
		mismatches := s.compare(req, response(c.theirs), response(c.ours))
		if len(mismatches) != 1 {
			t.Fatalf("%s: got the mismatches %v, want one", c.name, mismatches)
		}
		if isListed := explain(mismatches[0]) != nil; isListed != c.isListed {
			t.Errorf("%s: listed is %t, want %t", c.name, isListed, c.isListed)
		}
	}
}

func TestIntegrationATopicByNameAndIDIsARepeatedEntry(t *testing.T) {
	id := [16]byte{1}
	req := &kmsg.DeleteTopicsRequest{Version: 6, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: id}, {Topic: new("a")}}}
	for nameOfID, want := range map[string]bool{"a": true, "b": false} {
		s := &sequence{translation: newTranslation()}
		s.names[id] = nameOfID
		theirs := []kmsg.DeleteTopicsResponseTopic{{Topic: new("a"), ErrorCode: kerr.InvalidRequest.Code}}
		ours := []kmsg.DeleteTopicsResponseTopic{{Topic: new("a")}}
		mismatches := s.compare(req, &kmsg.DeleteTopicsResponse{Topics: theirs}, &kmsg.DeleteTopicsResponse{Topics: ours})
		if len(mismatches) != 1 {
			t.Fatalf("with the ID of %s: got the mismatches %v, want one", nameOfID, mismatches)
		}
		d := explain(mismatches[0])
		if isRepeated := d != nil && d.subject == "Repeated entries"; isRepeated != want {
			t.Errorf("with the ID of %s: repeated is %t, want %t", nameOfID, isRepeated, want)
		}
	}
}
