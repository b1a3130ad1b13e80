package kafkaapi

import (
	"cmp"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// The endpoint types of DescribeCluster.
const brokerEndpoint, controllerEndpoint = 1, 2

func (r *request) describeCluster(req *kmsg.DescribeClusterRequest, resp *kmsg.DescribeClusterResponse) {
	if req.EndpointType != brokerEndpoint {
		code := kafka.UnsupportedEndpointType
		if req.EndpointType == controllerEndpoint {
			code = kafka.MismatchedEndpointType
		}
		resp.ErrorCode, resp.ErrorMessage = r.fail(kafka.Errorf(code, "Tapedeck has only broker endpoints"))
		return
	}
	routing, b := r.routing(&call.GetRouting{})
	if b == nil {
		r.sendElsewhere(errNoQuorum)
		return
	}
	resp.ClusterID, resp.ControllerID = r.server.node.Engine.ClusterID(r.ctx), b.controller()
	for _, broker := range routing.Brokers {
		out := kmsg.DescribeClusterResponseBroker{NodeID: broker.ID, Rack: nullable(broker.Rack),
			IsFenced: !slices.Contains(b.Usable, broker)}
		out.Host, out.Port = hostPort(broker)
		if !out.IsFenced || req.IncludeFencedBrokers {
			resp.Brokers = append(resp.Brokers, out)
		}
	}
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = r.authorizer()(kmsg.ACLResourceTypeCluster, clusterResource)
	}
}

// monitorRouting returns the routing for a request that needs the monitor permission.
func (r *request) monitorRouting(c *call.GetRouting) (*call.GetRoutingResult, *brokers, *kafka.Error) {
	err := r.server.node.Guard.CheckAccess(r.ctx, auth.Monitor, r.header.key.Name())
	if err != nil {
		return nil, nil, clusterError(r.checkSession(err))
	}
	routing, b := r.routing(c)
	if b == nil {
		return nil, nil, clusterError(errNoQuorum)
	}
	return routing, b, nil
}

// selection is the topics and partitions that a request asks about. nil selects all.
type selection map[string][]int32

func (s selection) routingCall() *call.GetRouting {
	c := &call.GetRouting{AllTopics: s == nil}
	for name, partitions := range s {
		c.Topics = append(c.Topics, name)
		slices.Sort(partitions)
	}
	return c
}

// has may be called after routingCall.
func (s selection) has(topic string, partition int) bool {
	_, found := slices.BinarySearch(s[topic], int32(partition))
	return s == nil || found
}

func (r *request) listReassignments(req *kmsg.ListPartitionReassignmentsRequest,
	resp *kmsg.ListPartitionReassignmentsResponse) {
	var wanted selection
	if req.Topics != nil {
		wanted = selection{}
	}
	for _, t := range req.Topics {
		wanted[t.Topic] = append(wanted[t.Topic], t.Partitions...)
	}
	c := wanted.routingCall()
	routing, b, err := r.monitorRouting(c)
	needsCatalog := c.AllTopics || len(c.Topics) > 0
	if err == nil && needsCatalog && !routing.Current { // an empty list would say that all moves have ended
		err = clusterError(errNoQuorum)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = r.fail(err)
		return
	}
	for _, t := range routing.Topics {
		topic := kmsg.ListPartitionReassignmentsResponseTopic{Topic: t.Name}
		for i, p := range t.Partitions {
			isMoving := p.Adding != p.Removing // a replica that is rebuilt in place does not move
			if isMoving && wanted.has(t.Name, i) {
				topic.Partitions = append(topic.Partitions, kmsg.ListPartitionReassignmentsResponseTopicPartition{
					Partition: int32(i), Replicas: b.ids(assignedNodes(p)...),
					AddingReplicas: b.ids(p.Adding), RemovingReplicas: b.ids(p.Removing)})
			}
		}
		if len(topic.Partitions) > 0 {
			resp.Topics = append(resp.Topics, topic)
		}
	}
}

// describeLogDirs describes this node's data directory. Clients ask each broker for its own.
func (r *request) describeLogDirs(req *kmsg.DescribeLogDirsRequest, resp *kmsg.DescribeLogDirsResponse) {
	var wanted selection
	if req.Topics != nil {
		wanted = selection{}
	}
	for _, t := range req.Topics {
		wanted[t.Topic] = append(wanted[t.Topic], t.Partitions...)
	}
	routing, b, err := r.monitorRouting(wanted.routingCall())
	if err != nil {
		resp.ErrorCode = r.code(err.Code)
		return
	}
	engine := r.server.node.Engine
	var health core.Health
	if !engine.Inspect(r.ctx, func(shard *core.Shard) { health = shard.Health() }) {
		resp.ErrorCode = r.code(kafka.RequestTimedOut)
		return
	}
	sizes := map[topicPartition]uint64{}
	for _, g := range health.Groups {
		if g.Kind == model.GroupPartition && g.Replica != 0 {
			sizes[topicPartition{g.OwnerTopic(), int32(g.Partition)}] += g.LocalBytes
		}
	}
	dir := kmsg.DescribeLogDirsResponseDir{Dir: r.server.dataDir, TotalBytes: -1, UsableBytes: -1,
		IsCordoned: b.ByNode[routing.Self].Draining}
	if usage := engine.DiskUsage(); usage != nil {
		dir.UsableBytes = int64(min(usage.FreeBytes, math.MaxInt64))
		dir.TotalBytes = cmp.Or(int64(usage.SizeBytes), -1)
	}
	for _, t := range routing.Topics {
		topic := kmsg.DescribeLogDirsResponseDirTopic{Topic: t.Name}
		for i := range t.Partitions {
			size, isLocal := sizes[topicPartition{t.Name, int32(i)}]
			if isLocal && wanted.has(t.Name, i) {
				topic.Partitions = append(topic.Partitions,
					kmsg.DescribeLogDirsResponseDirTopicPartition{Partition: int32(i), Size: int64(size)})
			}
		}
		if len(topic.Partitions) > 0 {
			dir.Topics = append(dir.Topics, topic)
		}
	}
	resp.Dirs = append(resp.Dirs, dir)
}
