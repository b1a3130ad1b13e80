package kafkaapi

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// A request's timeout is kept within these bounds.
	minProduceTimeout = time.Second
	maxProduceTimeout = 30 * time.Second
	// rememberedAppends is the number of partitions above which a connection forgets finished appends.
	rememberedAppends = 1024
)

var errTransactions = kafka.Errorf(kafka.TransactionalIDAuthorizationFailed,
	"Tapedeck does not support transactions; remove transactional.id")

type topicPartition struct {
	topic     string
	partition int32
}

// appendKey is a partition as a Produce request gives it.
type appendKey struct {
	topicPartition
	topicID uuid
}

// pendingAppend is one batch of a Produce request.
type pendingAppend struct {
	topic     topicRef // set when the request is served
	partition int32
	records   []byte
	previous  *pendingAppend // the connection's previous batch for the partition, or nil
	position  kafka.Position
	oldest    bool // see kafka.Batch.Oldest
	done      chan struct{}

	// These are set before done is closed.
	failed       bool
	awaitsRewind bool // the producer was told to send its oldest batch again
}

// enqueue links a request's batches to their predecessors. The reader calls it, in order of arrival.
func (c *conn) enqueue(req *kmsg.ProduceRequest) (appends []*pendingAppend) {
	if len(c.appends) > rememberedAppends {
		// Without its predecessor, a rewind would look like a first attempt and fail again. Only existing
		// partitions can await one, which bounds the map.
		maps.DeleteFunc(c.appends, func(_ appendKey, a *pendingAppend) bool { return a.finished() && !a.awaitsRewind })
	}
	for _, t := range req.Topics {
		topic := strings.Clone(boundedName(t.Topic))
		for _, p := range t.Partitions {
			key := appendKey{topicPartition{topic, p.Partition}, t.TopicID}
			a := &pendingAppend{partition: p.Partition, records: p.Records, previous: c.appends[key], done: make(chan struct{})}
			a.position = kafka.PositionOf(p.Records)
			a.oldest = a.previous != nil && a.position.Rewinds(a.previous.position)
			c.appends[key], appends = a, append(appends, a)
		}
	}
	return appends
}

// boundedName cuts a topic name that is too long to be valid, so that it does not stay in memory.
func boundedName(topic string) string { return topic[:min(len(topic), 256)] }

func (a *pendingAppend) finished() bool {
	select {
	case <-a.done:
		return true
	default:
		return false
	}
}

// awaitPrevious waits for the previous batch and reports whether it failed.
func (a *pendingAppend) awaitPrevious() bool {
	if a.previous == nil {
		return false
	}
	<-a.previous.done
	return a.previous.failed
}

func (r *request) produce(req *kmsg.ProduceRequest, resp *kmsg.ProduceResponse) {
	ctx, cancel := context.WithTimeout(r.ctx, min(max(millis(req.TimeoutMillis), minProduceTimeout), maxProduceTimeout))
	defer cancel()
	var invalid *kafka.Error
	if req.TransactionID != nil {
		invalid = errTransactions
		r.noteTransactions()
	} else if req.Acks < -1 || req.Acks > 1 {
		invalid = kafka.Errorf(kafka.InvalidRequiredAcks, "acks must be 0, 1 or all")
	}
	refused := r.server.node.Guard.CheckPublish(ctx, r.resolveAppends(req))
	results := make([]kmsg.ProduceResponseTopicPartition, len(r.appends))
	parallel(len(r.appends), func(i int) {
		a, p, err := r.appends[i], &results[i], invalid
		p.Default()
		p.Partition, p.BaseOffset = a.partition, -1
		if refusal := cmp.Or(a.topic.err, refused[a.topic.name]); err == nil && refusal != nil {
			err = produceError(refusal, a)
		}
		if err == nil {
			err = r.appendBatch(ctx, a, p)
		}
		p.ErrorCode, p.ErrorMessage = r.fail(err)
		a.awaitPrevious() // so that done covers all earlier batches
		a.awaitsRewind = err != nil && err.Code == kafka.NotEnoughReplicas
		a.failed, a.records, a.previous = err != nil, nil, nil
		close(a.done)
	})
	for _, t := range req.Topics {
		resp.Topics = append(resp.Topics, kmsg.ProduceResponseTopic{Topic: t.Topic, TopicID: t.TopicID,
			Partitions: results[:len(t.Partitions)]})
		results = results[len(t.Partitions):]
	}
	lacksID := func(t kmsg.ProduceRequestTopic) bool { return t.TopicID == uuid{} }
	if req.Version >= produceByID && slices.ContainsFunc(req.Topics, lacksID) {
		// Its metadata is from before an upgrade. Java's producer cannot match the response to its batch, and would
		// wait for ever. After a disconnect it gets new metadata.
		r.sendElsewhere(errUnknownTopicID)
		return
	}
	if req.Acks != 0 {
		return
	}
	r.response = nil
	for _, a := range r.appends {
		if a.failed { // a disconnect is the only signal that this producer gets
			r.closeAfter = &refusal{"produce_failed", errors.New("a batch with acks=0 failed")}
		}
	}
}

// resolveAppends sets the topic of each batch, and returns the topics' names.
func (r *request) resolveAppends(req *kmsg.ProduceRequest) (names []string) {
	topics := r.resolveTopics(len(req.Topics), req.Version >= produceByID, func(i int) (string, uuid) {
		// The connection remembers a batch's topic after the request's bytes are released.
		return strings.Clone(boundedName(req.Topics[i].Topic)), req.Topics[i].TopicID
	})
	appends := r.appends
	for i, t := range topics {
		count := len(req.Topics[i].Partitions)
		for _, a := range appends[:count] {
			a.topic = t
		}
		appends = appends[count:]
		if t.err == nil {
			names = append(names, t.name)
		}
	}
	return names
}

// appendBatch puts the batch's offset and time into out, unless it fails.
func (r *request) appendBatch(ctx context.Context, a *pendingAppend, out *kmsg.ProduceResponseTopicPartition,
) *kafka.Error {
	// The partition's leader puts idempotent batches in order, so only those can overlap.
	overlaps := kafka.Idempotent(a.records) && a.previous != nil && !a.previous.finished()
	if !overlaps {
		a.awaitPrevious()
	}
	p := publisher{request: r, pendingAppend: a}
	err := p.publish(ctx)
	if wide, wrapped := kafka.Widen(p.sequence, err); wrapped {
		p.wide = wide
		err = p.publish(ctx)
	}
	early := err != nil && (err.Reason == model.ReasonSequenceGap || err.Reason == model.ReasonSequenceUnknown)
	if early && overlaps && !a.awaitPrevious() { // the previous batch was only slow
		err = p.publish(ctx)
	}
	switch {
	case p.invalid != nil:
		return p.invalid
	case err != nil:
		return produceError(err, a)
	}
	out.BaseOffset = int64(p.appended.Base)
	if p.appended.LogAppendTime {
		out.LogAppendTime = kafka.Millis(p.appended.AppendTime)
	}
	return nil
}

func produceError(err *model.Error, a *pendingAppend) *kafka.Error {
	code := a.topic.code(kafka.ProduceCode(err, a.oldest), err)
	if a.topic.byID && code == kafka.TopicAuthorizationFailed { // the message would reveal the topic's name
		return kafka.Errorf(code, "the principal may not publish to the topic with this ID, or not as this producer")
	}
	return &kafka.Error{Code: code, Message: err.Message}
}

// initProducerID issues an ID without a name; see model.AnonymousProducer.
// Like Kafka, it ignores the current ID and epoch that a producer without transactions sends from version 3 on.
func (r *request) initProducerID(req *kmsg.InitProducerIDRequest, resp *kmsg.InitProducerIDResponse) {
	resp.ProducerEpoch = -1
	if req.TransactionalID != nil {
		resp.ErrorCode = r.code(errTransactions.Code)
		r.noteTransactions()
		return
	}
	opened, err := submit[*call.OpenProducerCallResult](r.ctx, r, &call.OpenProducerCall{Anonymous: true}, 0)
	if err == nil {
		resp.ProducerID, resp.ProducerEpoch = int64(opened.ID), 0
		return
	}
	code := kafka.CoordinatorLoadInProgress // clients retry
	if err.Code == model.PermissionDenied {
		code = kafka.ClusterAuthorizationFailed
	}
	resp.ErrorCode = r.code(code)
}
