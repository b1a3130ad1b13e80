// Package kafkatest sends single Kafka requests in tests. Unlike a real client it never retries,
// so a test sees every error code. It encodes records with kmsg, not with core/kafka.
package kafkatest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const timeout = time.Minute

// Conn is a connection to a Kafka listener.
type Conn struct {
	net.Conn
	sent int32
}

// Send writes a request and returns its correlation ID.
func (c *Conn) Send(req kmsg.Request) (int32, error) {
	c.sent++
	_, err := c.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("test")).AppendRequest(nil, req, c.sent))
	return c.sent, err
}

// Receive decodes the next response, which must have the correlation ID.
func (c *Conn) Receive(correlation int32, resp kmsg.Response) error {
	_ = c.SetReadDeadline(time.Now().Add(timeout))
	var header struct{ Size, Correlation int32 }
	if err := binary.Read(c, binary.BigEndian, &header); err != nil {
		return err
	}
	body := make([]byte, header.Size-4)
	if _, err := io.ReadFull(c, body); err != nil {
		return err
	}
	if header.Correlation != correlation {
		return fmt.Errorf("got response %d, want %d", header.Correlation, correlation)
	}
	if resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() {
		body = body[1:]
	}
	return resp.ReadFrom(body)
}

// Call sends a request and waits for its response.
func (c *Conn) Call(req kmsg.Request) (kmsg.Response, error) {
	correlation, err := c.Send(req)
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	return resp, c.Receive(correlation, resp)
}

// Login authenticates with SASL PLAIN or OAUTHBEARER.
func (c *Conn) Login(mechanism, token string) (*kmsg.SASLAuthenticateResponse, error) {
	if _, err := c.Call(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism}); err != nil {
		return nil, err
	}
	message := "\x00user\x00" + token
	if mechanism == "OAUTHBEARER" {
		message = "n,,\x01auth=Bearer " + token + "\x01\x01"
	}
	resp, err := c.Call(&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte(message)})
	if err != nil {
		return nil, err
	}
	return resp.(*kmsg.SASLAuthenticateResponse), nil
}

// Batch encodes records under a header. compress may be nil.
func Batch(b kmsg.RecordBatch, compress func([]byte) []byte, records ...kmsg.Record) []byte {
	for i, r := range records {
		r.OffsetDelta, r.Length = int32(i), 0
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		b.Records = r.AppendTo(b.Records)
	}
	if compress != nil {
		b.Records = compress(b.Records)
	}
	b.Magic, b.NumRecords, b.LastOffsetDelta = 2, int32(len(records)), int32(len(records)-1)
	return Seal(b.AppendTo(nil))
}

// Seal sets the length and the checksum of an encoded batch.
func Seal(batch []byte) []byte {
	binary.BigEndian.PutUint32(batch[8:], uint32(len(batch)-12))
	binary.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:], crc32.MakeTable(crc32.Castagnoli)))
	return batch
}

// Plain encodes a batch without a producer or compression.
func Plain(values ...string) []byte {
	records := make([]kmsg.Record, len(values))
	for i, v := range values {
		records[i].Value = []byte(v)
	}
	return Batch(kmsg.RecordBatch{ProducerID: -1, FirstTimestamp: 1}, nil, records...)
}

// LargeRecords returns records with a key that exceed the limits of native messages, but not Kafka's default limit.
func LargeRecords() []kmsg.Record {
	key := []byte("key")
	trace := kmsg.Header{Key: "kafka_exception-stacktrace", Value: bytes.Repeat([]byte("\tat a.b(C.java)\n"), 2500)}
	binaryHeader := kmsg.Header{Key: "\xff", Value: bytes.Repeat([]byte{0xff}, 1_000_000)}
	return []kmsg.Record{
		{Key: key, Value: []byte("v"), TimestampDelta64: 1, Headers: []kmsg.Header{trace, {Key: "a", Value: key}, trace}},
		{Key: bytes.Repeat(key, 20_000), Value: []byte("v"), TimestampDelta64: 1},
		{Key: []byte("binary"), TimestampDelta64: -1, Headers: []kmsg.Header{binaryHeader}},
		{Key: []byte("many"), Headers: slices.Repeat([]kmsg.Header{{Value: []byte{}}}, 150_000)},
	}
}

// Record is a record with its absolute offset and timestamp.
type Record struct {
	Offset, Timestamp int64
	Key, Value        []byte
	Headers           []kmsg.Header
}

// Records decodes batches.
func Records(data []byte) (records []Record, err error) {
	for len(data) > 0 {
		var b kmsg.RecordBatch
		if err := b.ReadFrom(data); err != nil {
			return nil, err
		}
		if uint32(b.CRC) != crc32.Checksum(data[21:12+b.Length], crc32.MakeTable(crc32.Castagnoli)) {
			return nil, fmt.Errorf("the batch at offset %d has a wrong checksum", b.FirstOffset)
		}
		data = data[12+b.Length:]
		if b.Records, err = decompress(&b); err != nil {
			return nil, err
		}
		for range b.NumRecords {
			var r kmsg.Record
			length, n := binary.Varint(b.Records)
			if err := r.ReadFrom(b.Records[:n+int(length)]); err != nil {
				return nil, err
			}
			b.Records = b.Records[n+int(length):]
			timestamp := b.FirstTimestamp + r.TimestampDelta64
			if hasLogAppendTime := b.Attributes&0x08 != 0; hasLogAppendTime {
				timestamp = b.MaxTimestamp
			}
			records = append(records, Record{b.FirstOffset + int64(r.OffsetDelta), timestamp, r.Key, r.Value, r.Headers})
		}
	}
	return records, nil
}

// Produce returns a request with acks=all.
func Produce(topic string, partition int32, batch []byte) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Version: 8, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}}}}}
}

// Fetch returns a request without a wait, for the partitions from 0 on at the given offsets.
func Fetch(topic string, offsets ...int64) *kmsg.FetchRequest {
	t := kmsg.FetchRequestTopic{Topic: topic}
	for i, offset := range offsets {
		t.Partitions = append(t.Partitions,
			kmsg.FetchRequestTopicPartition{Partition: int32(i), FetchOffset: offset, PartitionMaxBytes: 1 << 20})
	}
	return &kmsg.FetchRequest{Version: 11, MinBytes: 1, MaxBytes: 50 << 20, Topics: []kmsg.FetchRequestTopic{t}}
}

// ListOffsets returns a request for partition 0.
func ListOffsets(topic string, timestamp int64) *kmsg.ListOffsetsRequest {
	return &kmsg.ListOffsetsRequest{Version: 5, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: timestamp}}}}}
}

// Metadata returns a request for the named topics, or for all. It allows their creation.
func Metadata(topics ...string) *kmsg.MetadataRequest {
	req := &kmsg.MetadataRequest{Version: 8, AllowAutoTopicCreation: true}
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	return req
}

// EpochEnd returns an OffsetForLeaderEpoch request for partition 0.
func EpochEnd(topic string, epoch int32) *kmsg.OffsetForLeaderEpochRequest {
	partitions := []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: epoch}}
	return &kmsg.OffsetForLeaderEpochRequest{Version: 4, ReplicaID: -1,
		Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: topic, Partitions: partitions}}}
}

// AllACLs returns a request whose filter matches everything.
func AllACLs() *kmsg.DescribeACLsRequest {
	return &kmsg.DescribeACLsRequest{Version: 3, ResourceType: kmsg.ACLResourceTypeAny, Operation: kmsg.ACLOperationAny,
		ResourcePatternType: kmsg.ACLResourcePatternTypeAny, PermissionType: kmsg.ACLPermissionTypeAny}
}

// CreateACL returns a request that allows a user an operation on a topic.
func CreateACL(user string, operation kmsg.ACLOperation, topic string) *kmsg.CreateACLsRequest {
	return &kmsg.CreateACLsRequest{Version: 3, Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: topic, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:" + user, Host: "*", Operation: operation, PermissionType: kmsg.ACLPermissionTypeAllow}}}
}

// DeleteACLs returns a request whose filter matches all ACLs of a user.
func DeleteACLs(user string) *kmsg.DeleteACLsRequest {
	return &kmsg.DeleteACLsRequest{Version: 3, Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Principal: new("User:" + user), Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}}}
}

// ByID returns a request for partition 0 of each API that can give a topic by its ID.
func ByID(id [16]byte, group string) map[string]kmsg.Request {
	produce, fetch, commit := Produce("", 0, Plain("x")), Fetch("", 0), Commit(group, "", 0, 1)
	produce.Version, produce.Topics[0].TopicID = 13, id
	fetch.Version, fetch.Topics[0].TopicID = 18, id
	commit.Version, commit.Topics[0].TopicID = 10, id
	offsets := kmsg.OffsetFetchRequestGroup{Group: group,
		Topics: []kmsg.OffsetFetchRequestGroupTopic{{TopicID: id, Partitions: []int32{0}}}}
	return map[string]kmsg.Request{
		"Produce": produce, "Fetch": fetch, "OffsetCommit": commit,
		"OffsetFetch":  &kmsg.OffsetFetchRequest{Version: 10, Groups: []kmsg.OffsetFetchRequestGroup{offsets}},
		"Metadata":     &kmsg.MetadataRequest{Version: 13, Topics: []kmsg.MetadataRequestTopic{{TopicID: id}}},
		"DeleteTopics": &kmsg.DeleteTopicsRequest{Version: 6, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: id}}},
	}
}
