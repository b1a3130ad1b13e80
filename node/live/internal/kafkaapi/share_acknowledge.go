package kafkaapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/core/model"
)

// sharePartition is a partition in a ShareFetch or ShareAcknowledge request, with its part of the response.
type sharePartition struct {
	number  model.Partition
	batches []sharegroup.Batch

	ackErr, fetchErr *kafka.Error
	acquired         *sharegroup.Acquired
	records          []byte
	leader           *partitionLeader // set if it has moved
}

// shareTopic has the partitions that a request names, and those for which its response has news.
type shareTopic struct {
	id         uuid
	partitions []*sharePartition
	byNumber   map[model.Partition]*sharePartition
}

// shareTopics lists each topic and partition once, in the order of their first mention.
type shareTopics struct {
	list []*shareTopic
	byID map[uuid]*shareTopic
}

func (ts *shareTopics) topic(id uuid) *shareTopic {
	if ts.byID == nil {
		ts.byID = map[uuid]*shareTopic{}
	}
	if ts.byID[id] == nil {
		ts.byID[id] = &shareTopic{id: id, byNumber: map[model.Partition]*sharePartition{}}
		ts.list = append(ts.list, ts.byID[id])
	}
	return ts.byID[id]
}

func (ts *shareTopics) hasAcks() bool {
	return slices.ContainsFunc(ts.list, func(t *shareTopic) bool {
		return slices.ContainsFunc(t.partitions, func(p *sharePartition) bool { return len(p.batches) > 0 })
	})
}

func (ts *shareTopics) has(id uuid, number model.Partition) bool {
	return ts.byID[id] != nil && ts.byID[id].byNumber[number] != nil
}

func (t *shareTopic) partition(number model.Partition) *sharePartition {
	if t.byNumber[number] == nil {
		t.byNumber[number] = &sharePartition{number: number}
		t.partitions = append(t.partitions, t.byNumber[number])
	}
	return t.byNumber[number]
}

func (r *request) shareAcknowledge(req *kmsg.ShareAcknowledgeRequest, resp *kmsg.ShareAcknowledgeResponse) {
	session, refusal := r.shareSession(req.GroupID, req.MemberID, req.ShareSessionEpoch)
	if refusal != nil {
		resp.ErrorCode, resp.ErrorMessage = r.fail(refusal)
		return
	}
	var topics shareTopics
	for _, t := range req.Topics {
		for _, named := range t.Partitions {
			p := topics.topic(t.TopicID).partition(model.Partition(named.Partition))
			for _, b := range named.AcknowledgementBatches {
				p.batches = append(p.batches, sharegroup.Batch{First: b.FirstOffset, Last: b.LastOffset, Types: b.AcknowledgeTypes})
			}
		}
	}
	ctx, cancel := context.WithTimeout(r.sessionContext(), shareCallTimeout)
	defer cancel()
	lock := r.acknowledge(ctx, session, &topics, req.IsRenewAck)
	if req.ShareSessionEpoch == finalEpoch {
		r.closeShareSession(session, sharegroup.ClientLeft)
	}
	resp.AcquisitionLockTimeoutMillis = int32(cmp.Or(lock, model.DefaultShareAckDeadline).Milliseconds())
	for _, t := range topics.list {
		out := kmsg.ShareAcknowledgeResponseTopic{TopicID: t.id}
		for _, p := range t.partitions {
			part := kmsg.NewShareAcknowledgeResponseTopicPartition()
			part.Partition = int32(p.number)
			part.ErrorCode, part.ErrorMessage = r.fail(p.ackErr)
			out.Partitions = append(out.Partitions, part)
		}
		resp.Topics = append(resp.Topics, out)
	}
}

// sessionContext is for the calls that begin or end locks. A client that closes right after it has sent its
// acknowledgements, or a node that drains, must not turn finished records into released ones.
func (r *request) sessionContext() context.Context { return context.WithoutCancel(r.ctx) }

// acknowledge sets the ackErr of each partition. It returns the shortest lock duration of the topics, or 0.
func (r *request) acknowledge(ctx context.Context, session *shareSession, topics *shareTopics, mayRenew bool,
) (shortest time.Duration) {
	locks := make([]time.Duration, len(topics.list))
	parallel(len(topics.list), func(i int) { locks[i] = r.acknowledgeTopic(ctx, session, topics.list[i], mayRenew) })
	for _, lock := range locks {
		shortest = shorterLock(shortest, lock)
	}
	return shortest
}

// shorterLock ignores a duration of 0. A response has one lock duration, although each subscription has its own.
func shorterLock(a, b time.Duration) time.Duration { return min(cmp.Or(a, b), cmp.Or(b, a)) }

func (r *request) acknowledgeTopic(ctx context.Context, session *shareSession, t *shareTopic, mayRenew bool,
) (lock time.Duration) {
	var valid []sharegroup.PartitionAcks
	for _, p := range t.partitions {
		p.ackErr = sharegroup.Validate(p.batches, mayRenew)
		if p.ackErr == nil && len(p.batches) > 0 {
			valid = append(valid, sharegroup.PartitionAcks{Partition: p.number, Batches: p.batches})
		}
	}
	if len(valid) == 0 {
		return 0
	}
	var pending *sharegroup.Acknowledgement
	session.Use(t.id, func(c *sharegroup.Consumer) {
		pending, lock = c.Acknowledge(valid, r.server.monotonic()), c.LockDuration()
	})
	if pending == nil {
		for _, acks := range valid {
			t.byNumber[acks.Partition].ackErr = r.unheldError(t.id)
		}
		return 0
	}
	results, failures := make([]call.ClientResult, len(pending.Calls)), make([]*model.Error, len(pending.Calls))
	parallel(len(pending.Calls), func(i int) { results[i], failures[i] = r.settle(ctx, pending.Calls[i]) })
	for i := range results {
		pending.Record(i, results[i], failures[i])
	}
	session.Use(t.id, func(*sharegroup.Consumer) { pending.Finish() })
	for _, acks := range valid {
		t.byNumber[acks.Partition].ackErr = pending.Err(acks.Partition)
	}
	return lock
}

// settle makes a call that ends or renews locks. It repeats a throttled one until ctx ends, even if the client has left
// or the node drains. A coordinator throttles while it transfers its leadership, and Java and librdkafka
// do not repeat the acknowledgements that have failed then.
func (r *request) settle(ctx context.Context, c call.Client) (call.ClientResult, *model.Error) {
	for {
		result, err := submit[call.ClientResult](ctx, r, c, 0)
		isThrottled := err != nil && err.Reason == model.ReasonThrottled
		if !isThrottled || !sleep(ctx, max(err.RetryAfter, minRetryPause)) {
			return result, err
		}
	}
}

// unheldError returns the error for records of a topic that the session does not know.
func (r *request) unheldError(id uuid) *kafka.Error {
	if r.topicIDOf(id) == 0 {
		return kafka.Errorf(kafka.UnknownTopicID, "%s", errUnknownTopicID.Message)
	}
	return sharegroup.ErrNotAcquired
}
