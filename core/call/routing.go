package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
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

// GetRouting asks where Kafka clients should send requests. It works without a metadata leader,
// so the result can be stale. Topics that the node does not know or the caller may not see are left out.
type GetRouting struct {
	Topics    []string
	AllTopics bool
}

// GetRoutingResult is the response to GetRouting.
type GetRoutingResult struct {
	Brokers   []BrokerStatus // by ID
	Topics    []TopicRouting
	Self      model.NodeID
	NodeCount int
	Isolated  bool // this node cannot reach a metadata quorum

	ClusterVersion compat.Version
}

// BrokerStatus is a node with a Kafka listener.
type BrokerStatus struct {
	model.Broker
	Rack      string
	Reachable bool
}

// TopicRouting lists a topic's partitions by number.
type TopicRouting struct {
	Name       string
	Partitions []PartitionRouting
}

// PartitionRouting is what a node knows of a partition without asking it.
type PartitionRouting struct {
	Leader   model.NodeID // empty: unknown
	Replicas []model.NodeID
	Offline  bool // too few replicas are reachable to elect a leader
}

// LocatePartitions is Locate for partitions of any topics.
type LocatePartitions struct {
	Positions []Position
	// Poll is for readers, whose positions are offsets, and needs the consume permission. The response
	// comes when a position is not at the end of its log or has failed, or after Wait.
	Poll bool
	Wait time.Duration
}

// Position is a place in a partition.
type Position struct {
	Topic     string
	Partition model.Partition
	Locate
}

// LocatePartitionsResult has one entry per position.
type LocatePartitionsResult struct{ Positions []LocatedPosition }

// LocatedPosition holds a result or an error. After a poll it holds neither if the partition was slow.
type LocatedPosition struct {
	*Located
	Err *model.Error
}

func (c *GetRouting) client() *row       { return rowOf(c) }
func (c *LocatePartitions) client() *row { return rowOf(c) }
