package kafkaapi

import (
	"net"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/kafka"
)

// brokers are the nodes with a Kafka listener, as this node sees them.
type brokers struct {
	byNode map[model.NodeID]call.BrokerStatus
	usable []call.BrokerStatus // those that clients are told of, by ID; not empty
}

// routing returns nil brokers if it fails.
func (r *request) routing(c *call.GetRouting) (*call.GetRoutingResult, *brokers) {
	routing, err := submit[*call.GetRoutingResult](r.ctx, r, c, 0)
	if err != nil {
		return nil, nil
	}
	b := &brokers{byNode: map[model.NodeID]call.BrokerStatus{}}
	for _, broker := range routing.Brokers {
		// An isolated node lists all others, so that its clients can leave it.
		if b.byNode[broker.Node] = broker; broker.Reachable || routing.Isolated {
			b.usable = append(b.usable, broker)
		}
	}
	if len(b.usable) == 0 {
		return nil, nil
	}
	return routing, b
}

func hostPort(b call.BrokerStatus) (string, int32) {
	host, port, _ := net.SplitHostPort(b.Address) // its node has validated it
	number, _ := strconv.Atoi(port)
	return host, int32(number)
}

func (r *request) metadata(req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) {
	c := &call.GetRouting{AllTopics: wantsAllTopics(req)}
	for _, t := range req.Topics {
		if t.Topic != nil {
			c.Topics = append(c.Topics, *t.Topic)
		}
	}
	routing, b := r.routing(c)
	if b != nil && servesNothing(routing) {
		// librdkafka asks the same node again for as long as the connection lasts. It still needs this response: after
		// a few attempts without one, a new consumer waits five minutes to join its group.
		r.closeAfter = &refusal{"unavailable", errNoQuorum}
	}
	var failures map[string]kafka.Code
	if b != nil {
		var found bool
		autoCreate := r.server.cfg.AutoCreateTopics && (req.AllowAutoTopicCreation || req.Version < 4)
		if failures, found = r.explainMissing(c.Topics, routing, autoCreate); found {
			routing, b = r.routing(c)
		}
	}
	if b == nil {
		r.sendElsewhere(errNoQuorum)
		return
	}
	resp.ClusterID, resp.ControllerID = new(r.server.node.Engine.ClusterID(r.ctx)), b.usable[0].ID
	for _, broker := range b.usable {
		out := kmsg.MetadataResponseBroker{NodeID: broker.ID}
		if out.Host, out.Port = hostPort(broker); broker.Rack != "" {
			out.Rack = &broker.Rack
		}
		resp.Brokers = append(resp.Brokers, out)
	}
	for _, t := range routing.Topics {
		topic := kmsg.NewMetadataResponseTopic()
		topic.Topic = &t.Name
		for i, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, r.describePartition(b, i, p))
		}
		resp.Topics = append(resp.Topics, topic)
		delete(failures, t.Name)
	}
	for _, name := range c.Topics {
		if code, failed := failures[name]; failed {
			topic := kmsg.NewMetadataResponseTopic()
			topic.Topic, topic.ErrorCode = &name, r.code(code)
			resp.Topics = append(resp.Topics, topic)
			delete(failures, name)
		}
	}
}

// servesNothing reports whether an isolated node can serve none of the partitions that a client asked about.
func servesNothing(routing *call.GetRoutingResult) bool {
	isOnline := func(p call.PartitionRouting) bool { return !p.Offline }
	hasOnline := func(t call.TopicRouting) bool { return slices.ContainsFunc(t.Partitions, isOnline) }
	return routing.Isolated && len(routing.Topics) > 0 && !slices.ContainsFunc(routing.Topics, hasOnline)
}

var errNoQuorum = model.Errorf(model.Unavailable, "this node cannot reach a quorum")

// sendElsewhere ends the connection without a response, so that the client asks again at any node.
func (r *request) sendElsewhere(cause *model.Error) {
	r.response = nil
	r.closeAfter = &refusal{"unavailable", cause}
}

// explainMissing returns a code for each name that routing lacks. found says that some exist by now.
func (r *request) explainMissing(names []string, routing *call.GetRoutingResult, autoCreate bool,
) (failures map[string]kafka.Code, found bool) {
	failures = map[string]kafka.Code{}
	for _, name := range names {
		failures[name] = kafka.LeaderNotAvailable
	}
	for _, t := range routing.Topics {
		delete(failures, t.Name)
	}
	missing := slices.DeleteFunc(distinct(names), func(name string) bool { return failures[name] == kafka.None })
	errs := make([]*model.Error, len(missing))
	parallel(len(missing), func(i int) {
		if errs[i] = model.ValidateTopicName("topic", missing[i]); errs[i] != nil {
			return
		}
		if _, errs[i] = r.lookup(missing[i]); autoCreate && errs[i] != nil && errs[i].Code == model.NotFound {
			errs[i] = r.change(&call.CreateTopic{Name: missing[i],
				Settings: model.TopicSettings{Replicas: defaultReplicas(routing.NodeCount)}})
		}
	})
	for i, err := range errs {
		if err == nil {
			found = true
		} else if code := kafka.AdminCode(err); code != kafka.RequestTimedOut && code != kafka.TopicAlreadyExists {
			failures[missing[i]] = code
		}
	}
	return failures, found
}

func defaultReplicas(nodes int) uint32 {
	if nodes < model.DefaultReplicas {
		return 1
	}
	return model.DefaultReplicas
}

// lookup returns a topic's current definition.
func (r *request) lookup(name string) (*model.Topic, *model.Error) {
	found, err := submit[*call.LookupResult](r.ctx, r, &call.Lookup{Topic: name, Fresh: true}, 0)
	if err != nil {
		return nil, err
	}
	return &found.Topic, nil
}

// change submits a metadata change.
func (r *request) change(change call.Request) *model.Error {
	_, err := submit[*call.Done](r.ctx, r, &call.Admin{Request: change}, 0)
	return err
}

// describePartition names the best broker as the leader. Any broker works, because gateways forward.
func (r *request) describePartition(b *brokers, index int, p call.PartitionRouting,
) kmsg.MetadataResponseTopicPartition {
	out := kmsg.NewMetadataResponseTopicPartition()
	out.Partition = int32(index)
	for _, node := range p.Replicas {
		if broker, ok := b.byNode[node]; ok && broker.Reachable {
			out.Replicas, out.ISR = append(out.Replicas, broker.ID), append(out.ISR, broker.ID)
		} else if ok {
			out.Replicas, out.OfflineReplicas = append(out.Replicas, broker.ID), append(out.OfflineReplicas, broker.ID)
		}
	}
	switch leader := b.byNode[p.Leader]; {
	case p.Offline:
		out.Leader, out.ErrorCode = -1, r.code(kafka.LeaderNotAvailable)
	case leader.Reachable:
		out.Leader = leader.ID
	case len(out.ISR) > 0:
		out.Leader = out.ISR[0]
	default:
		out.Leader = b.usable[index%len(b.usable)].ID
	}
	return out
}

// coordinator spreads groups over the brokers. Any broker works, because gateways forward.
func (b *brokers) coordinator(group string) call.BrokerStatus {
	return b.usable[xxhash.Sum64String(group)%uint64(len(b.usable))]
}

func (r *request) findCoordinator(req *kmsg.FindCoordinatorRequest, resp *kmsg.FindCoordinatorResponse) {
	resp.NodeID, resp.Port = -1, -1
	if req.CoordinatorType != 0 {
		resp.ErrorCode, resp.ErrorMessage = r.fail(errTransactions)
		return
	}
	routing, b := r.routing(&call.GetRouting{})
	if b == nil {
		r.sendElsewhere(errNoQuorum)
		return
	}
	broker := b.coordinator(req.CoordinatorKey)
	if routing.Isolated {
		// A refusal would also move the client. But without a quorum all nodes would refuse, and KafkaJS stops for good.
		broker = r.server.otherBroker(b.usable)
	}
	resp.NodeID = broker.ID
	resp.Host, resp.Port = hostPort(broker)
}

// otherBroker returns each of the other nodes in turn, because an isolated node cannot know which of them is up.
func (s *Server) otherBroker(all []call.BrokerStatus) call.BrokerStatus {
	others := slices.DeleteFunc(slices.Clone(all), func(b call.BrokerStatus) bool { return b.Node == s.node.Engine.ID() })
	if len(others) == 0 {
		return all[0]
	}
	return others[s.referrals.Add(1)%uint64(len(others))]
}

func wantsAllTopics(req *kmsg.MetadataRequest) bool {
	return req.Topics == nil || (req.Version == 0 && len(req.Topics) == 0)
}
