package kafka

import (
	"fmt"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestNamedLeader(t *testing.T) {
	recorded := func(node model.NodeID) model.KafkaLeader { return model.KafkaLeader{Node: node, Epoch: 9} }
	for _, c := range []struct {
		name      string
		isolated  bool
		partition call.PartitionRouting
		want      string // the leader, its epoch and the number of listed brokers
	}{
		{"no record has the topic's epoch", false, call.PartitionRouting{Leader: "n2"}, "2 7 2"},
		{"a failed leader without a record", false,
			call.PartitionRouting{Leader: "down", Replicas: []model.NodeID{"down", "n2"}}, "2 7 2"},
		{"the record wins", false, call.PartitionRouting{Leader: "n2", KafkaLeader: recorded("n1")}, "1 9 2"},
		{"an unreachable leader is listed", false,
			call.PartitionRouting{Leader: "n2", KafkaLeader: recorded("down")}, "3 9 3"},
		{"no metadata quorum", true, call.PartitionRouting{Leader: "n2", KafkaLeader: recorded("down")}, "2 9 3"},
		{"a withdrawn listener", false, call.PartitionRouting{KafkaLeader: recorded("gone")}, "-1 -1 2"},
		{"no quorum", false, call.PartitionRouting{Offline: true, KafkaLeader: recorded("n1")}, "-1 -1 2"},
	} {
		routing := &call.GetRoutingResult{Isolated: c.isolated,
			Topics: []call.TopicRouting{{ID: 7, Partitions: []call.PartitionRouting{c.partition}}}}
		for i, node := range []model.NodeID{"n1", "n2", "down"} {
			routing.Brokers = append(routing.Brokers,
				call.BrokerStatus{Broker: model.Broker{ID: int32(i + 1), Node: node}, Reachable: node != "down"})
		}
		b := BrokersOf(routing)
		leader, epoch := b.Leader(&routing.Topics[0], 0)
		if got := fmt.Sprint(leader, epoch, len(b.Listed())); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}
