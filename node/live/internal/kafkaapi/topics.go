package kafkaapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

var errAssignment = kafka.Errorf(kafka.InvalidReplicaAssignment,
	"Tapedeck places replicas itself; give only the partition count and the replication factor")

var errRepeatedTopic = kafka.Errorf(kafka.InvalidRequest, "the request names the topic more than once")

func adminError(err *model.Error) *kafka.Error {
	if err == nil {
		return nil
	}
	return &kafka.Error{Code: kafka.AdminCode(err), Message: err.Message}
}

// apply makes a change to a topic. With validateOnly it only checks the caller's permission, and that an update
// would reorder or delete no messages.
func (r *request) apply(topic string, change call.Request, validateOnly bool) *kafka.Error {
	if !validateOnly {
		return adminError(r.change(change))
	}
	check := &call.CheckAccess{Permission: auth.Manage, Resource: topic, Action: r.header.key.Name()}
	_, err := submit[*auth.Policy](r.ctx, r, check, 0)
	if _, updates := call.Unwrap(change).(*call.UpdateTopic); updates && err == nil {
		_, err = submit[*call.Done](r.ctx, r, &call.Admin{Request: change, CheckOnly: true}, 0)
	}
	return adminError(err)
}

func (r *request) createPartitions(req *kmsg.CreatePartitionsRequest, resp *kmsg.CreatePartitionsResponse) {
	resp.Topics = make([]kmsg.CreatePartitionsResponseTopic, len(req.Topics))
	mentions := map[string]int{}
	for _, t := range req.Topics {
		mentions[t.Topic]++
	}
	parallel(len(req.Topics), func(i int) {
		out := &resp.Topics[i]
		out.Topic = req.Topics[i].Topic
		if mentions[out.Topic] > 1 {
			out.ErrorCode, out.ErrorMessage = r.fail(errRepeatedTopic)
			return
		}
		out.ErrorCode, out.ErrorMessage = r.fail(r.addPartitions(&req.Topics[i], req.ValidateOnly))
	})
}

func (r *request) addPartitions(t *kmsg.CreatePartitionsRequestTopic, validateOnly bool) *kafka.Error {
	switch topic, err := r.lookup(t.Topic); {
	case err != nil:
		return adminError(err)
	case int(t.Count) <= len(topic.Partitions) || t.Count > model.MaxPartitions:
		return kafka.Errorf(kafka.InvalidPartitions, "the new partition count must be above the current %d and at most %d",
			len(topic.Partitions), model.MaxPartitions)
	case len(t.Assignment) > 0:
		return errAssignment
	}
	return r.apply(t.Topic, &call.UpdateTopic{Name: t.Topic, Partitions: uint32(t.Count)}, validateOnly)
}

func (r *request) deleteRecords(req *kmsg.DeleteRecordsRequest, resp *kmsg.DeleteRecordsResponse) {
	for _, t := range req.Topics {
		out := make([]kmsg.DeleteRecordsResponseTopicPartition, len(t.Partitions))
		parallel(len(out), func(i int) {
			p := t.Partitions[i]
			// Offset -1 converts to call.AllRecords, and other negative offsets are beyond the end.
			start, err := submit[*call.LogStart](r.ctx, r,
				&call.DeleteRecords{Topic: t.Topic, Partition: model.Partition(p.Partition), Before: model.Offset(p.Offset)}, 0)
			out[i].Partition, out[i].LowWatermark = p.Partition, -1
			if out[i].ErrorCode, _ = r.fail(adminError(err)); err == nil {
				out[i].LowWatermark = int64(start.Offset)
			}
		})
		resp.Topics = append(resp.Topics, kmsg.DeleteRecordsResponseTopic{Topic: t.Topic, Partitions: out})
	}
}
