package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// RegisterBroker is the metadata command that records the address of a node's Kafka listener.
// An empty address records that the node has none. Nodes send it in an Admin.
type RegisterBroker struct {
	Node    model.NodeID
	Address string
}

// Kind implements Request.
func (m *RegisterBroker) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *RegisterBroker) Code(c *wire.Codec) {
	wire.String(c, &m.Node)
	wire.String(c, &m.Address)
}

// SetKafkaLeaders is the metadata command that records model.KafkaLeader for partitions.
type SetKafkaLeaders struct{ Leaders []PartitionLeader }

// PartitionLeader is the broker that a partition's leader has chosen.
type PartitionLeader struct {
	Group model.GroupID
	Node  model.NodeID
}

// Kind implements Request.
func (m *SetKafkaLeaders) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *SetKafkaLeaders) Code(c *wire.Codec) {
	wire.Slice(c, &m.Leaders, func(c *wire.Codec, leader *PartitionLeader) {
		wire.Uint(c, &leader.Group)
		wire.String(c, &leader.Node)
	})
}

// GetRouting asks where Kafka clients should send requests. It works without a metadata leader,
// so the result can be stale. Topics that the node does not know or the caller may not see are left out.
type GetRouting struct {
	Topics    []string
	TopicIDs  []model.TopicID
	AllTopics bool
	// From and MinPartitions select a page of AllTopics. It starts at a name, and ends with the topic that takes it beyond
	// a number of partitions. 0 is no limit.
	From          string
	MinPartitions int
	// Wait is how long the response may be held while a failover is about to replace a partition's KafkaLeader.
	Wait time.Duration
}

// GetRoutingResult is the response to GetRouting.
type GetRoutingResult struct {
	Brokers   []BrokerStatus // by ID
	Topics    []TopicRouting
	Self      model.NodeID
	NodeCount int
	Isolated  bool // this node cannot reach a metadata quorum
	Current   bool // the metadata leader has confirmed the catalog, so a missing topic does not exist

	ClusterVersion compat.Version
}

// BrokerStatus is a node with a Kafka listener.
type BrokerStatus struct {
	model.Broker
	Rack      string
	Reachable bool
	Draining  bool // it gets no new replicas
}

// TopicRouting lists a topic's partitions by number.
type TopicRouting struct {
	Name       string
	Partitions []PartitionRouting
	ID         model.TopicID
}

// PartitionRouting is what a node knows of a partition without asking it.
type PartitionRouting struct {
	Leader   model.NodeID // empty: unknown
	Replicas []model.NodeID
	Offline  bool // too few replicas are reachable to elect a leader
	// Adding and Removing are the nodes that gain and lose a replica in a change under way. Each may be empty.
	Adding, Removing model.NodeID
	KafkaLeader      model.KafkaLeader
	Group            model.GroupID
}

// LocatePartitions is Locate for partitions of any topics.
type LocatePartitions struct {
	Positions []Position
	// Poll is for readers, whose positions are offsets, and needs the consume permission. The response
	// comes when a position is not at the end of its log or has failed, or after Wait.
	// Bounds that contain the offset can be those of a leader that was deposed and has not noticed yet.
	// Others are confirmed by a quorum. A position in a gap that ends the log is its own high watermark.
	Poll bool
	Wait time.Duration
}

// Position is a place in a partition.
type Position struct {
	Topic     string
	Partition model.Partition
	Locate
	TopicID   model.TopicID // as in PublishBatch
	Timestamp int64         // in milliseconds, with model.StartTimestamp
	Tier      bool          // the result needs its TierStatus
	// Known lets a poll's result leave out a position at the end of a log that has not changed.
	Known KnownLog
	// CountFrom, if set, asks for the Gaps from that offset on. A poll cannot have it.
	CountFrom *model.Offset
}

// KnownLog is what an earlier poll has said of a partition. The zero value matches no log.
type KnownLog struct {
	Topic      model.TopicID
	Start, End model.Offset
}

// LocatePartitionsResult has one entry per position, in their order, except those that Position.Known leaves out.
type LocatePartitionsResult struct{ Positions []LocatedPosition }

// LocatedPosition holds a result or an error. After a poll it holds neither if the partition was slow.
type LocatedPosition struct {
	*Located
	Err        *model.Error
	FoundTopic model.TopicID // 0: the partition was not found
	// Timestamp is that of the message found by model.StartTimestamp or StartMaxTimestamp, in milliseconds.
	Timestamp int64
	Tier      *TierStatus // nil unless it was asked for and the cluster has an object store
	Index     int         // in the call's Positions
	// LeaderEpoch is that of the partition's model.KafkaLeader in the node's catalog.
	LeaderEpoch model.LeaderEpoch
}

func (c *GetRouting) client() *row       { return rowOf(c) }
func (c *LocatePartitions) client() *row { return rowOf(c) }

// deletedTopicID declares the tagged field of DeleteTopic.
func deletedTopicID() tagged.Fields[any] {
	field := func(c any) *model.TopicID { return &c.(*DeleteTopic).TopicID }
	return tagged.Of(tagged.Value(1, "deleting a topic by its ID", compat.V4, field, wire.Uint[model.TopicID]))
}
