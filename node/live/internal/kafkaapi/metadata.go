package kafkaapi

import (
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxFailoverWait is how long a response about partitions waits for the successor of a failed leader. An election
// usually takes half of it.
const maxFailoverWait = 2 * time.Second

// brokers are the nodes with a Kafka listener, as this node sees them.
type brokers struct{ *kafka.Brokers }

// routing returns nil brokers if it fails.
func (r *request) routing(c *call.GetRouting) (*call.GetRoutingResult, *brokers) {
	routing, err := submit[*call.GetRoutingResult](r.ctx, r, c, c.Wait)
	if err != nil {
		return nil, nil
	}
	b := kafka.BrokersOf(routing)
	if b == nil {
		return nil, nil
	}
	return routing, &brokers{b}
}

func hostPort(b call.BrokerStatus) (string, int32) {
	host, port, _ := net.SplitHostPort(b.Address) // its node has validated it
	number, _ := strconv.Atoi(port)
	return host, int32(number)
}

// controller returns a broker for the requests that change topics. Any broker works, because gateways forward.
func (b *brokers) controller() int32 { return b.Usable[0].ID }

// ids leaves out the nodes that have no Kafka listener.
func (b *brokers) ids(nodes ...model.NodeID) (ids []int32) {
	for _, node := range nodes {
		if broker, ok := b.ByNode[node]; ok {
			ids = append(ids, broker.ID)
		}
	}
	return ids
}

func (r *request) metadata(req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) {
	c := &call.GetRouting{AllTopics: wantsAllTopics(req)}
	var uuids []uuid
	for _, t := range req.Topics {
		if t.TopicID != (uuid{}) {
			uuids, c.TopicIDs = append(uuids, t.TopicID), append(c.TopicIDs, r.topicIDOf(t.TopicID))
		} else if t.Topic != nil {
			c.Topics = append(c.Topics, *t.Topic)
		}
	}
	if len(uuids) > 0 { // as in Kafka, IDs take precedence over all names
		c.Topics = nil
	}
	autoCreate := r.server.cfg.AutoCreateTopics && (req.AllowAutoTopicCreation || req.Version < 4)
	routing, b, failures := r.routeTopics(c, autoCreate)
	if b == nil {
		r.sendElsewhere(errNoQuorum)
		return
	}
	if servesNothing(routing) {
		// librdkafka asks the same node again for as long as the connection lasts. It still needs this response: after
		// a few attempts without one, a new consumer waits five minutes to join its group.
		r.closeAfter = &refusal{"unavailable", errNoQuorum}
	}
	resp.ClusterID, resp.ControllerID = new(r.server.node.Engine.ClusterID(r.ctx)), b.controller()
	for _, broker := range b.Listed() {
		out := kmsg.MetadataResponseBroker{NodeID: broker.ID, Rack: nullable(broker.Rack)}
		out.Host, out.Port = hostPort(broker)
		resp.Brokers = append(resp.Brokers, out)
	}
	add := func(name *string, id uuid, code kafka.Code) *kmsg.MetadataResponseTopic {
		topic := kmsg.NewMetadataResponseTopic()
		topic.Topic, topic.TopicID, topic.ErrorCode = name, id, r.code(code)
		resp.Topics = append(resp.Topics, topic)
		return &resp.Topics[len(resp.Topics)-1]
	}
	listed := map[uuid]bool{}
	for _, t := range routing.Topics {
		topic := add(&t.Name, r.uuidOf(t.ID), kafka.None)
		for i := range t.Partitions {
			topic.Partitions = append(topic.Partitions, r.describePartition(b, &t, i))
		}
		listed[topic.TopicID] = true
	}
	for _, name := range c.Topics {
		if code, failed := failures[name]; failed {
			add(&name, uuid{}, code)
			delete(failures, name)
		}
	}
	unknownID := kafka.UnknownTopicID
	if !routing.Current {
		unknownID = kafka.LeaderNotAvailable
	}
	for _, id := range uuids {
		if !listed[id] {
			add(nil, id, unknownID)
		}
		listed[id] = true
	}
	r.addAuthorizedOperations(req, resp)
}

func (r *request) addAuthorizedOperations(req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) {
	if req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = r.authorizer()(kmsg.ACLResourceTypeCluster, clusterResource)
	}
	if !req.IncludeTopicAuthorizedOperations {
		return
	}
	authorized := r.authorizer()
	for i, t := range resp.Topics {
		if t.Topic != nil {
			resp.Topics[i].AuthorizedOperations = authorized(kmsg.ACLResourceTypeTopic, *t.Topic)
		}
	}
}

// routeTopics is routing with a code for each requested name that the result lacks.
func (r *request) routeTopics(c *call.GetRouting, autoCreate bool,
) (*call.GetRoutingResult, *brokers, map[string]kafka.Code) {
	c.Wait = maxFailoverWait
	routing, b := r.routing(c)
	if b == nil {
		return nil, nil, nil
	}
	failures, found := r.explainMissing(c.Topics, routing, autoCreate)
	if found {
		routing, b = r.routing(c)
	}
	if b == nil {
		return nil, nil, nil
	}
	for _, t := range routing.Topics {
		delete(failures, t.Name)
	}
	return routing, b, failures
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
		_, errs[i] = r.lookup(missing[i])
		isUnknown := errs[i] != nil && errs[i].Code == model.NotFound
		if autoCreate && isUnknown && !isReservedTopic(missing[i]) {
			errs[i] = r.checkedAs(kmsg.CreateTopics).change(&call.CreateTopic{Name: missing[i],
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

// assignedNodes returns the nodes that have a replica, or are getting one.
func assignedNodes(p call.PartitionRouting) []model.NodeID {
	if p.Adding == "" || slices.Contains(p.Replicas, p.Adding) {
		return p.Replicas
	}
	return append(slices.Clone(p.Replicas), p.Adding)
}

func (r *request) describePartition(b *brokers, t *call.TopicRouting, index int) kmsg.MetadataResponseTopicPartition {
	p := t.Partitions[index]
	out := kmsg.MetadataResponseTopicPartition{Partition: int32(index), Replicas: b.ids(assignedNodes(p)...)}
	for _, node := range p.Replicas {
		if broker, ok := b.ByNode[node]; ok && broker.Reachable {
			out.ISR = append(out.ISR, broker.ID)
		} else if ok {
			out.OfflineReplicas = append(out.OfflineReplicas, broker.ID)
		}
	}
	out.Leader, out.LeaderEpoch = b.Leader(t, index)
	if out.Leader == kafka.NoLeader {
		out.ErrorCode = r.code(kafka.LeaderNotAvailable)
	}
	return out
}

func wantsAllTopics(req *kmsg.MetadataRequest) bool {
	return req.Topics == nil || (req.Version == 0 && len(req.Topics) == 0)
}
