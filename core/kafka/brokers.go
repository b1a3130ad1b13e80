package kafka

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// NoLeader is the broker ID of a partition without a leader.
const NoLeader = -1

// Brokers are the nodes with a Kafka listener, as one node sees them.
type Brokers struct {
	ByNode map[model.NodeID]call.BrokerStatus
	// Usable are those that can take any request, by ID. It is not empty.
	Usable []call.BrokerStatus

	routing *call.GetRoutingResult
}

// BrokersOf returns nil if no broker is usable.
func BrokersOf(routing *call.GetRoutingResult) *Brokers {
	b := &Brokers{ByNode: map[model.NodeID]call.BrokerStatus{}, routing: routing}
	for _, broker := range routing.Brokers {
		b.ByNode[broker.Node] = broker
		// An isolated node lists all others, so that its clients can leave it.
		if broker.Reachable || routing.Isolated {
			b.Usable = append(b.Usable, broker)
		}
	}
	if len(b.Usable) == 0 {
		return nil
	}
	return b
}

// Listed returns the brokers of a Metadata response, by ID. They include every leader that it names, because
// librdkafka 2.4 to 2.6 would never use one whose address came later.
func (b *Brokers) Listed() (listed []call.BrokerStatus) {
	isListed := map[int32]bool{}
	for _, broker := range b.Usable {
		isListed[broker.ID] = true
	}
	for i := range b.routing.Topics {
		t := &b.routing.Topics[i]
		for index := 0; index < len(t.Partitions) && len(isListed) < len(b.ByNode); index++ {
			if leader, _ := b.Leader(t, index); leader != NoLeader {
				isListed[leader] = true
			}
		}
	}
	for _, broker := range b.routing.Brokers {
		if isListed[broker.ID] {
			listed = append(listed, broker)
		}
	}
	return listed
}

// Leader returns the broker that a response names as a partition's leader, and its epoch.
//
// librdkafka 2.4 to 2.6 keeps the first leader that it hears of in each epoch, even NoLeader. An epoch therefore
// comes only with its recorded leader, wherever the cluster can record one.
func (b *Brokers) Leader(t *call.TopicRouting, index int) (id, epoch int32) {
	p := &t.Partitions[index]
	epoch = epochsOf(t.ID, p.KafkaLeader.Epoch).Current
	recorded, hasListener := b.ByNode[p.KafkaLeader.Node]
	// Without a metadata quorum the record cannot change. Most clients follow a new leader without a new epoch.
	isStuck := b.routing.Isolated && !recorded.Reachable
	switch {
	case p.Offline:
		return NoLeader, NoEpoch
	case p.KafkaLeader.Node == "" || isStuck:
		return b.nearest(p, index), epoch
	case !hasListener:
		return NoLeader, NoEpoch
	}
	return recorded.ID, epoch
}

// nearest returns the broker that is closest to a partition's raft leader. Any broker works, because gateways forward.
func (b *Brokers) nearest(p *call.PartitionRouting, index int) int32 {
	if leader := b.ByNode[p.Leader]; leader.Reachable {
		return leader.ID
	}
	for _, node := range p.Replicas {
		if replica := b.ByNode[node]; replica.Reachable {
			return replica.ID
		}
	}
	return b.Usable[index%len(b.Usable)].ID
}
