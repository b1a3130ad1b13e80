package kafkaapi

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/kafka"
)

func (r *request) createTopics(req *kmsg.CreateTopicsRequest, resp *kmsg.CreateTopicsResponse) {
	resp.Topics = make([]kmsg.CreateTopicsResponseTopic, len(req.Topics))
	parallel(len(req.Topics), func(i int) {
		out := &resp.Topics[i]
		out.Topic = req.Topics[i].Topic
		out.ErrorCode, out.ErrorMessage = r.fail(r.createTopic(&req.Topics[i], req.ValidateOnly))
	})
}

func (r *request) createTopic(t *kmsg.CreateTopicsRequestTopic, validateOnly bool) *kafka.Error {
	routing, err := submit[*call.GetRoutingResult](r.ctx, r, &call.GetRouting{Topics: []string{t.Topic}}, 0)
	if err = cmp.Or(model.ValidateTopicName("topic", t.Topic), err); err != nil {
		return adminError(err)
	}
	c := &call.CreateTopic{Name: t.Topic, Partitions: uint32(max(t.NumPartitions, 1)),
		Settings: model.TopicSettings{Replicas: uint32(t.ReplicationFactor)}}
	switch n := int(t.ReplicationFactor); {
	case len(routing.Topics) > 0:
		return kafka.Errorf(kafka.TopicAlreadyExists, "topic %q already exists", t.Topic)
	case len(t.ReplicaAssignment) > 0:
		return errAssignment
	case t.NumPartitions < -1 || t.NumPartitions == 0 || t.NumPartitions > model.MaxPartitions:
		return kafka.Errorf(kafka.InvalidPartitions, "the partition count must be 1 to %d", model.MaxPartitions)
	case n == -1:
		c.Settings.Replicas = defaultReplicas(routing.NodeCount)
	case n != 1 && n != 3 && n != 5 || n > routing.NodeCount:
		return kafka.Errorf(kafka.InvalidReplicationFactor,
			"the replication factor must be 1, 3 or 5, and at most the number of nodes, %d", routing.NodeCount)
	}
	asked := kafka.Config{TopicSettings: c.Settings}
	for _, config := range t.Configs {
		if err := kafka.SetConfig(&asked, config.Name, config.Value); err != nil {
			return err
		}
	}
	c.Settings = asked.TopicSettings
	cleanup, invalid := kafka.CleanupChange(model.Cleanup{}, asked.Cleanup)
	if invalid != nil {
		return invalid
	}
	options := call.Options{Exclusive: true, Cleanup: cleanup}
	return r.apply(t.Topic, &call.WithOptions{Request: c, Options: options}, validateOnly)
}
