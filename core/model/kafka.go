package model

import "slices"

// Broker is a node's identity for Kafka clients.
type Broker struct {
	ID      int32 // from 1; the node keeps it until it is removed
	Node    NodeID
	Address string // of the Kafka listener; empty: the node no longer has one
}

// BrokersOf returns the brokers of a catalog, which may be nil, by ID.
func BrokersOf(c Catalog) []Broker {
	if c == nil {
		return nil
	}
	return c.Brokers()
}

// IsBroker reports whether a catalog has a Kafka listener for a node.
func IsBroker(c Catalog, node NodeID) bool {
	return slices.ContainsFunc(BrokersOf(c), func(b Broker) bool { return b.Node == node && b.Address != "" })
}

// LeaderEpoch counts the changes of a partition's KafkaLeader. The first epoch of a topic's partitions is the topic's
// ID, and each later one uses up the next ID. A topic that is created again therefore starts above all epochs of its
// predecessor, which is how consumers notice that their offsets belong to another log.
type LeaderEpoch uint64

// KafkaLeader is the broker to which Kafka clients are sent for a partition. It is zero until the partition's leader
// has recorded one.
type KafkaLeader struct {
	Node  NodeID
	Epoch LeaderEpoch
}

// TimestampType says which time of a topic's new messages is their timestamp, for Kafka clients and for lookups.
type TimestampType uint8

// The timestamp types have Kafka's names.
const (
	// LogAppendTime selects the append time.
	LogAppendTime TimestampType = 1
	// CreateTime selects the event time, or the append time of a message without one. A topic stores it as 0.
	CreateTime TimestampType = 2
)

// String returns Kafka's name of the type, or "none" if it is not set.
func (t TimestampType) String() string {
	switch t {
	case LogAppendTime:
		return "LogAppendTime"
	case CreateTime:
		return "CreateTime"
	}
	return "none"
}

// An anonymous producer has no name in the catalog, and chooses its own epochs. Its ID consists of a
// flag, the ID of a named producer and one epoch of that producer. Every OpenProducer thus yields a new
// anonymous ID, which belongs to the principal that owns the name.
const (
	anonymousFlag       = 1 << 62 // Kafka's IDs are signed
	anonymousSerialBits = 24
)

// AnonymousProducer returns the anonymous ID for a result of OpenProducer, or false if that is too large.
func AnonymousProducer(issuer ProducerID, serial Epoch) (ProducerID, bool) {
	return anonymousFlag | issuer<<anonymousSerialBits | ProducerID(serial),
		issuer < anonymousFlag>>anonymousSerialBits && serial < 1<<anonymousSerialBits
}

// Issuer is the inverse of AnonymousProducer. It returns false for the ID of a named producer.
func (id ProducerID) Issuer() (issuer ProducerID, serial Epoch, anonymous bool) {
	return id &^ anonymousFlag >> anonymousSerialBits, Epoch(id % (1 << anonymousSerialBits)), id>>62 == 1
}

// IsNamed reports whether an ID is in the range of those that the catalog gives to names.
func (id ProducerID) IsNamed() bool { return id < anonymousFlag }

// CheckID returns NOT_FOUND if a request is meant for another topic with this name. An id of 0 matches any topic.
func (t *Topic) CheckID(id TopicID) *Error {
	if id == 0 || id == t.ID {
		return nil
	}
	return Errorf(NotFound, "topic %q with ID %d does not exist; the name now belongs to ID %d", t.Name, id, t.ID)
}
