package kafkaapi

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// createTopics answers each name once.
func (r *request) createTopics(req *kmsg.CreateTopicsRequest, resp *kmsg.CreateTopicsResponse) {
	mentions := map[string]int{}
	var topics []*kmsg.CreateTopicsRequestTopic
	for i := range req.Topics {
		t := &req.Topics[i]
		mentions[t.Topic]++
		if mentions[t.Topic] == 1 {
			topics = append(topics, t)
		}
	}
	resp.Topics = make([]kmsg.CreateTopicsResponseTopic, len(topics))
	parallel(len(topics), func(i int) {
		out := &resp.Topics[i]
		out.Default()
		out.Topic, out.Configs = topics[i].Topic, []kmsg.CreateTopicsResponseTopicConfig{}
		var err *kafka.Error
		switch {
		case mentions[out.Topic] > 1:
			err = errRepeatedTopic
		case i >= maxDescribed:
			err = errTooManyDescribed
		default:
			err = r.createTopic(topics[i], req.ValidateOnly, out)
		}
		out.ErrorCode, out.ErrorMessage = r.fail(err)
	})
}

// createTopic describes the topic in out if it succeeds. Its checks have the same order as Kafka's.
func (r *request) createTopic(t *kmsg.CreateTopicsRequestTopic, validateOnly bool, out *kmsg.CreateTopicsResponseTopic,
) *kafka.Error {
	routing, err := r.routingForCreation(t.Topic)
	if err != nil {
		return err
	}
	changes, err := initialConfig(t.Configs)
	if err != nil {
		return err
	}
	partitions, replicas, err := topicSize(t, routing.NodeCount)
	if err != nil {
		return err
	}
	empty := &model.Topic{Settings: model.TopicSettings{Replicas: replicas}}
	plan, err := kafka.PlanConfig(empty, changes)
	if err != nil {
		return err
	}
	plan.Settings.Replicas, plan.Options.Exclusive = replicas, true
	create := &call.CreateTopic{Name: t.Topic, Partitions: partitions, Settings: plan.Settings}
	if err := r.apply(t.Topic, &call.WithOptions{Request: create, Options: plan.Options}, validateOnly); err != nil {
		return err
	}

	if !validateOnly && r.header.version >= 7 {
		// If the lookup fails, the topic still exists. Clients then get its ID with their next metadata.
		if created, err := r.lookup(t.Topic); err == nil {
			out.TopicID = r.uuidOf(created.ID)
		}
	}
	// Kafka withholds the topic's size along with its configuration.
	if operations(r.authorizer()(kmsg.ACLResourceTypeTopic, t.Topic))&opDescribeConfigs == 0 {
		out.ConfigErrorCode = int16(kafka.TopicAuthorizationFailed)
		return nil
	}
	out.NumPartitions, out.ReplicationFactor = int32(partitions), int16(replicas)
	out.Configs = make([]kmsg.CreateTopicsResponseTopicConfig, len(plan.Result))
	for i, e := range plan.Result {
		out.Configs[i] = kmsg.CreateTopicsResponseTopicConfig{Name: e.Name, Value: new(e.Value), Source: int8(e.Source)}
	}
	return nil
}

// routingForCreation returns the current node count, if the name is valid and free.
func (r *request) routingForCreation(name string) (*call.GetRoutingResult, *kafka.Error) {
	if err := model.ValidateTopicName("topic", name); err != nil {
		return nil, adminError(err)
	}
	_, err := r.lookup(name)
	if err == nil {
		return nil, kafka.Errorf(kafka.TopicAlreadyExists, "topic %q already exists", name)
	}
	if err.Code != model.NotFound {
		return nil, adminError(err)
	}
	if isReservedTopic(name) {
		return nil, reservedTopicError(name)
	}
	routing, err := submit[*call.GetRoutingResult](r.ctx, r, &call.GetRouting{}, 0)
	return routing, adminError(err)
}

// initialConfig takes the last value of a repeated key.
func initialConfig(configs []kmsg.CreateTopicsRequestTopicConfig) (changes []kafka.ConfigChange, _ *kafka.Error) {
	named := map[string]bool{}
	for _, c := range slices.Backward(configs) {
		if c.Value == nil {
			return nil, kafka.Errorf(kafka.InvalidConfig, "the value of %.100q is null", c.Name)
		}
		if !named[c.Name] {
			named[c.Name] = true
			changes = append(changes, kafka.ConfigChange{Name: c.Name, Value: *c.Value})
		}
	}
	return changes, kafka.CheckConfig(changes)
}

// topicSize resolves the defaults, and rounds an even replication factor up.
func topicSize(t *kmsg.CreateTopicsRequestTopic, nodes int) (partitions, replicas uint32, _ *kafka.Error) {
	const maxReplicas = 5
	asked := int(t.ReplicationFactor)
	rounded := asked | 1
	assigned := len(t.ReplicaAssignment) > 0
	switch {
	case assigned && (asked != -1 || t.NumPartitions != -1):
		return 0, 0, kafka.Errorf(kafka.InvalidRequest,
			"a replica assignment cannot be combined with a partition count or a replication factor")
	case assigned:
		return 0, 0, errAssignment
	case asked < -1 || asked == 0:
		return 0, 0, kafka.Errorf(kafka.InvalidReplicationFactor, "the replication factor must be positive or -1")
	case t.NumPartitions < -1 || t.NumPartitions == 0 || t.NumPartitions > model.MaxPartitions:
		return 0, 0, kafka.Errorf(kafka.InvalidPartitions, "the partition count must be 1 to %d", model.MaxPartitions)
	case asked == -1:
		rounded = int(defaultReplicas(nodes))
	case asked > maxReplicas:
		return 0, 0, kafka.Errorf(kafka.InvalidReplicationFactor, "the replication factor must be at most %d", maxReplicas)
	case rounded > nodes:
		return 0, 0, kafka.Errorf(kafka.InvalidReplicationFactor,
			"replication factor %d needs %d nodes, but the cluster has %d", asked, rounded, nodes)
	}
	return uint32(max(t.NumPartitions, 1)), uint32(rounded), nil
}
