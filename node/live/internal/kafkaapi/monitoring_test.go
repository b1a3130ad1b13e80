package kafkaapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// The oracle has one node, so it cannot see a replica that is elsewhere, a move, or a node that is down.
func TestMonitoringRequestsFollowTheCluster(t *testing.T) {
	c := start(t, 3)
	must(c.native.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "single", Partitions: 1, Replicas: 1}))
	c.produce(kafkatest.Produce("single", 0, kafkatest.Plain(strings.Repeat("x", 5000))), kafka.None, 0)
	ids := map[model.NodeID]int32{}
	var holders, others []model.NodeID
	for node, address := range c.addresses {
		for _, b := range call[*kmsg.DescribeClusterResponse](c.conn, &kmsg.DescribeClusterRequest{}).Brokers {
			if fmt.Sprint(b.Host, ":", b.Port) == address {
				ids[node] = b.NodeID
			}
		}
		dir := call[*kmsg.DescribeLogDirsResponse](c.dial(node), &kmsg.DescribeLogDirsRequest{Version: 5,
			Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: "single", Partitions: []int32{0}}}}).Dirs[0]
		if len(dir.Topics) == 0 {
			others = append(others, node)
			continue
		}
		holders = append(holders, node)
		if size := dir.Topics[0].Partitions[0].Size; size < 5000 || size > 6000 || dir.UsableBytes <= 0 {
			t.Errorf("%s has %d bytes of the partition, and %d free", node, size, dir.UsableBytes)
		}
	}
	if len(holders) != 1 {
		t.Fatalf("the replica is on %v", holders)
	}

	// The move cannot end, because the partition's only replica is down.
	from, to, conn := holders[0], others[0], c.dial(others[0])
	equal(t, "kill", c.Kill(string(from)), nil)
	eventually(t, "the move has begun", func() bool {
		_ = c.native.MovePartition(t.Context(),
			&tapedeckv1.MovePartitionRequest{Topic: "single", FromNode: string(from), ToNode: string(to)})
		return len(call[*kmsg.ListPartitionReassignmentsResponse](conn, &kmsg.ListPartitionReassignmentsRequest{}).Topics) > 0
	})
	move := call[*kmsg.ListPartitionReassignmentsResponse](conn, &kmsg.ListPartitionReassignmentsRequest{}).Topics[0]
	p := move.Partitions[0]
	equal(t, "the move", fmt.Sprint(move.Topic, p.Replicas, p.AddingReplicas, p.RemovingReplicas),
		fmt.Sprint("single", []int32{ids[from], ids[to]}, []int32{ids[to]}, []int32{ids[from]}))
	eventually(t, "the node is fenced", func() bool {
		req := &kmsg.DescribeClusterRequest{Version: 2, EndpointType: 1, IncludeFencedBrokers: true}
		return slices.ContainsFunc(call[*kmsg.DescribeClusterResponse](conn, req).Brokers,
			func(b kmsg.DescribeClusterResponseBroker) bool { return b.IsFenced && b.NodeID == ids[from] })
	})
	equal(t, "brokers", len(call[*kmsg.DescribeClusterResponse](conn, &kmsg.DescribeClusterRequest{}).Brokers), 2)
}
