//go:build integration

package oracle

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The types of an acknowledgement.
const (
	ackGap int8 = iota
	ackAccept
	ackRelease
	ackReject
	ackRenew
)

const (
	// recordLimitVersion also has renewals.
	recordLimitVersion = 2
	recordLimitMode    = 1
	finalEpoch         = -1
	// backgroundTime lets a broker release the records of a session that has ended, or discard a record.
	backgroundTime = 200 * time.Millisecond
)

type ackBatch = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

func (s *shareSequence) fetchOf(c *shareConsumer, acks ...ackBatch) *kmsg.ShareFetchRequest {
	partition := kmsg.ShareFetchRequestTopicPartition{}
	for _, b := range acks {
		partition.AcknowledgementBatches = append(partition.AcknowledgementBatches,
			kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(b))
	}
	return &kmsg.ShareFetchRequest{Version: s.version(kmsg.ShareFetch), GroupID: &s.group, MemberID: &c.id,
		ShareSessionEpoch: c.sessionEpoch, MaxWaitMillis: 10, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 500, BatchSize: 500,
		Topics: []kmsg.ShareFetchRequestTopic{
			{TopicID: s.topicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{partition}}}}
}

func (s *shareSequence) acknowledgeOf(c *shareConsumer, acks ...ackBatch) *kmsg.ShareAcknowledgeRequest {
	req := &kmsg.ShareAcknowledgeRequest{Version: s.version(kmsg.ShareAcknowledge), GroupID: &s.group, MemberID: &c.id,
		ShareSessionEpoch: c.sessionEpoch}
	if len(acks) > 0 {
		req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: s.topicID,
			Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{AcknowledgementBatches: acks}}}}
	}
	return req
}

// fetch opens a session if the consumer has none, and sometimes if it has one.
func (s *shareSequence) fetch(c *shareConsumer, wait time.Duration) {
	if s.uniform(12) == 11 {
		c.sessionEpoch = 0
	}
	req := s.fetchOf(c)
	req.MaxWaitMillis = max(req.MaxWaitMillis, int32(wait.Milliseconds()))
	if c.sessionEpoch > 0 && s.uniform(2) == 1 {
		req.Topics = nil // the session has the partition
	}
	if req.Version >= recordLimitVersion {
		req.ShareAcquireMode = oneOf[int8](s, 0, recordLimitMode, recordLimitMode)
	}
	if req.ShareAcquireMode == recordLimitMode || s.uniform(10) == 9 { // in the other mode, a limit ends most sequences
		req.MaxRecords = oneOf[int32](s, 500, 1, 2, 4)
	}
	s.sendFetch(c, req)
}

func (s *shareSequence) sendFetch(c *shareConsumer, req *kmsg.ShareFetchRequest) {
	s.usedDeliveries = 0
	for _, r := range s.records {
		if r.isAvailable() && req.MaxRecords > 0 {
			req.MaxWaitMillis = 5000 // a slow broker must not look empty
			s.usedDeliveries = max(s.usedDeliveries, r.deliveries)
		}
	}
	resp, _ := s.exchange(c.link, req).(*kmsg.ShareFetchResponse)
	if resp == nil || resp.ErrorCode != 0 {
		return
	}
	c.sessionEpoch = req.ShareSessionEpoch + 1
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			for _, acquired := range p.AcquiredRecords {
				for offset := acquired.FirstOffset; offset <= acquired.LastOffset; offset++ {
					s.records[offset] = shareRecord{holder: c, deliveries: acquired.DeliveryCount}
				}
			}
		}
	}
}

// drawAcks covers some of the records that a consumer holds. A batch has one type, or one for each offset.
func (s *shareSequence) drawAcks(c *shareConsumer, types ...int8) (acks []ackBatch) {
	for i, r := range s.records {
		offset, last := int64(i), len(acks)-1
		switch {
		case r.holder != c || s.uniform(4) == 3:
		case last >= 0 && acks[last].LastOffset == offset-1 && s.uniform(3) > 0:
			acks[last].LastOffset++
			acks[last].AcknowledgeTypes = append(acks[last].AcknowledgeTypes, oneOf(s, types...))
		default:
			acks = append(acks, ackBatch{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{oneOf(s, types...)}})
		}
	}
	for i := range acks {
		if s.uniform(2) == 1 {
			acks[i].AcknowledgeTypes = acks[i].AcknowledgeTypes[:1]
		}
	}
	return acks
}

// noteAcks follows acknowledgements that Kafka has accepted.
func (s *shareSequence) noteAcks(acks []ackBatch) {
	for _, b := range acks {
		for offset := b.FirstOffset; offset <= min(b.LastOffset, int64(len(s.records)-1)); offset++ {
			s.noteAck(&s.records[offset], b.AcknowledgeTypes[min(int(offset-b.FirstOffset), len(b.AcknowledgeTypes)-1)])
		}
	}
}

func (s *shareSequence) noteAck(r *shareRecord, ack int8) {
	s.hasGap = s.hasGap || ack == ackGap
	if ack != ackRenew && r.holder != nil {
		r.holder = nil
		r.isDone = ack != ackRelease || r.deliveries >= s.deliveryLimit
		s.isDiscarding = s.isDiscarding || (r.isDone && ack != ackAccept)
	}
}

func (s *shareSequence) acknowledge(c *shareConsumer) {
	types := []int8{ackAccept, ackRelease, ackRelease, ackRelease, ackReject}
	if s.uniform(10) == 9 { // it ends most sequences
		types = append(types, ackGap)
	}
	renews := s.uniform(4) == 3
	if renews {
		types = []int8{ackRenew, ackRenew, ackAccept}
	}
	req := s.acknowledgeOf(c, s.drawAcks(c, types...)...)
	if renews {
		req.Version, req.IsRenewAck = recordLimitVersion, true
	}
	s.sendAcknowledge(c, req)
}

func (s *shareSequence) sendAcknowledge(c *shareConsumer, req *kmsg.ShareAcknowledgeRequest) {
	resp, _ := s.exchange(c.link, req).(*kmsg.ShareAcknowledgeResponse)
	if resp == nil || resp.ErrorCode != 0 {
		return
	}
	c.sessionEpoch = req.ShareSessionEpoch + 1
	if len(resp.Topics) > 0 && resp.Topics[0].Partitions[0].ErrorCode == 0 {
		s.noteAcks(req.Topics[0].Partitions[0].AcknowledgementBatches)
	}
}

// acknowledgeInFetch releases nothing, because Kafka's fetch runs at the same time and may or may not get it.
func (s *shareSequence) acknowledgeInFetch(c *shareConsumer) {
	renews := s.uniform(3) == 2
	types := []int8{ackAccept, ackAccept, ackReject}
	if renews {
		types = []int8{ackRenew}
	}
	acks := s.drawAcks(c, types...)
	req := s.fetchOf(c, acks...)
	if renews {
		req.Version, req.IsRenewAck = recordLimitVersion, true
		req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize = 0, 0, 0, 0, 0
	}
	s.noteAcks(acks)
	s.sendFetch(c, req)
}

// acknowledgeBadly names any record, whoever holds it, and often spoils the request too.
func (s *shareSequence) acknowledgeBadly(c *shareConsumer) {
	offset := int64(s.uniform(len(s.records) + 1))
	good := ackBatch{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{ackAccept}}
	req := s.acknowledgeOf(c, good)
	partition := &req.Topics[0].Partitions[0]
	batch := &partition.AcknowledgementBatches[0]
	oneOf(s,
		func() {},
		func() { batch.AcknowledgeTypes[0] = ackRelease },
		func() { batch.LastOffset++ },
		func() { batch.LastOffset-- },
		func() { batch.AcknowledgeTypes = nil },
		func() { batch.AcknowledgeTypes = []int8{ackAccept, ackAccept} },
		func() { batch.AcknowledgeTypes[0] = 9 },
		func() { batch.AcknowledgeTypes[0] = ackRenew }, // without IsRenewAck
		func() { partition.AcknowledgementBatches = []ackBatch{good, good} },
		func() { partition.Partition = 7 },
		func() { req.Topics[0].TopicID = [16]byte{1} },
	)()
	isUnheld := func(offset int64) bool { return int(offset) >= len(s.records) || s.records[offset].holder != c }
	s.acksUnheldRecord = isUnheld(offset) || isUnheld(max(offset, batch.LastOffset)) || partition.Partition != 0
	s.sendAcknowledge(c, req)
	s.acksUnheldRecord = false
}

// endSession closes the session with either request, or by closing the connection.
func (s *shareSequence) endSession(c *shareConsumer) {
	c.sessionEpoch = finalEpoch
	switch s.uniform(3) {
	case 0:
		s.sendAcknowledge(c, s.acknowledgeOf(c, s.drawAcks(c, ackAccept)...))
	case 1:
		req := s.fetchOf(c)
		req.Topics = nil
		s.exchange(c.link, req)
	default:
		s.history = append(s.history, "disconnect "+c.id)
		c.close()
	}
	c.sessionEpoch = 0
	for i := range s.records {
		if s.records[i].holder == c {
			s.noteAck(&s.records[i], ackRelease)
		}
	}
	time.Sleep(backgroundTime)
}

// misuseSession sends a request that Kafka refuses as a whole, whether or not the consumer has a session.
func (s *shareSequence) misuseSession(c *shareConsumer) {
	accept := ackBatch{AcknowledgeTypes: []int8{ackAccept}}
	fetch, acknowledge := s.fetchOf(c), s.acknowledgeOf(c)
	var req kmsg.Request = fetch
	oneOf(s,
		func() { fetch.ShareSessionEpoch += 5 },
		func() { fetch.GroupID = nil },
		func() { fetch.MemberID = new("") },
		func() {
			fetch.MemberID, fetch.ShareSessionEpoch = new("9AAAAAAAAAAAAAAAAAAAAA"), oneOf[int32](s, 1, finalEpoch)
		},
		func() { fetch.Version, fetch.IsRenewAck = recordLimitVersion, true }, // with limits
		func() { req = s.fetchOf(&shareConsumer{id: c.id}, accept) },          // a new session has nothing to acknowledge
		func() { req, acknowledge.ShareSessionEpoch = acknowledge, 0 },
		func() { req, acknowledge.ShareSessionEpoch = acknowledge, c.sessionEpoch+5 },
		func() { req, acknowledge.GroupID = acknowledge, nil },
	)()
	s.exchange(c.link, req)
}
