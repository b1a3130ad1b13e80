package outbox

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/internal/session"
)

const (
	// maxRequests bounds the batches in flight.
	maxRequests = 64
	// maxRetryPause bounds the backoff of a batch.
	maxRetryPause = 2 * time.Second
)

// recordedBatch is the rows of a round for one partition. It ends in one of two ways:
//
//	stored     the broker has it, and the rows are deleted
//	released   no relay has stored it or ever will, and the rows go into a later round
type recordedBatch struct {
	Topic     string           `json:"topic"`
	TopicID   model.TopicID    `json:"topicId"`
	Partition model.Partition  `json:"partition"`
	Producer  model.ProducerID `json:"producer"`
	Epoch     model.Epoch      `json:"epoch"`
	Rows      []int64          `json:"rows"`

	messages []batch.Message // nil until they are read
	// mayBeStored is set after an attempt without a response, and for a batch of an earlier relay.
	mayBeStored bool
	// hasCachedTopic says that the rows were checked against settings that an earlier round had read.
	hasCachedTopic bool
	failures       int // attempts in a row with a passing error
	retryAt        time.Time
}

// plan divides rows into batches. It holds and reports those that their topics would refuse.
func (r *relay) plan(ctx context.Context, rows []row) ([]*recordedBatch, error) {
	type destination struct {
		topic     string
		partition model.Partition
	}
	var batches []*recordedBatch
	byDestination := map[destination]*recordedBatch{}
	topics := map[string]topicInfo{} // a round uses one partition count per topic
	keylessSeed := rand.Uint32()
	for i := range rows {
		row := &rows[i]
		if r.holds.has(row) {
			continue
		}
		topic, isKnown := topics[row.topic]
		if !isKnown {
			var err error
			topic, err = r.broker.topic(ctx, row.topic)
			if err != nil {
				return nil, err
			}
			topics[row.topic] = topic
		}
		if !r.admit(row, &topic) {
			continue
		}
		to := destination{row.topic, topic.partitionOf(row.message.Key, keylessSeed)}
		b := byDestination[to]
		if b == nil {
			b = &recordedBatch{Topic: to.topic, TopicID: topic.id, Partition: to.partition, hasCachedTopic: topic.isCached}
			byDestination[to] = b
			batches = append(batches, b)
		}
		b.Rows = append(b.Rows, row.id)
		b.messages = append(b.messages, row.message)
	}
	if len(batches) == 0 {
		return nil, nil
	}
	return batches, r.broker.assignEpoch(ctx, batches)
}

// admit holds and reports a row that its topic would refuse.
func (r *relay) admit(row *row, topic *topicInfo) bool {
	if topic.refusal != nil {
		r.holds.holdTopic(row.topic)
		r.reportRow(row.id, row.topic, topic.refusal)
		return false
	}
	if err := topic.check(row); err != nil {
		r.broker.forgetTopic(row.topic) // the next try sees a changed setting
		r.holds.holdKey(row)
		r.reportRow(row.id, row.topic, err)
		return false
	}
	return true
}

// publish makes one attempt for each recorded batch that is due. It returns the rows of the stored ones, and whether
// all batches were stored.
func (r *relay) publish(ctx context.Context) (stored []int64, isComplete bool, _ error) {
	var due, remaining []*recordedBatch
	for _, b := range r.state.batches {
		if time.Now().Before(b.retryAt) {
			remaining = append(remaining, b)
			continue
		}
		if err := r.load(ctx, b); err != nil {
			return nil, false, err
		}
		due = append(due, b)
	}
	results := r.sendAll(ctx, due)
	if ctx.Err() != nil {
		return nil, false, ctx.Err()
	}
	isComplete = true
	var failure error // one report for an outage that fails many batches
	for i, b := range due {
		err := results[i]
		switch {
		case err == nil, b.mayBeStored && wasStoredEarlier(err):
			stored = append(stored, b.Rows...)
			r.isChanged = true
			continue
		case !session.Final(err), err.Code == model.Unauthenticated:
			b.retryLater(err)
			remaining = append(remaining, b)
			failure = fmt.Errorf("publish to partition %d of %s: %w", b.Partition, b.Topic, clientinfo.PublicError(err))
		case r.releaseRefused(b, err):
			r.isChanged = true
		default:
			remaining = append(remaining, b)
		}
		isComplete = false
	}
	if failure != nil {
		r.outbox.onError(failure)
	}
	r.state.batches = remaining
	return stored, isComplete, nil
}

// load reads the messages of a batch. Its rows are missing if they were stored, or if an operator has deleted them.
func (r *relay) load(ctx context.Context, b *recordedBatch) error {
	if b.messages != nil {
		return nil
	}
	rows, err := r.tables.readListed(ctx, b.Rows)
	for i := range rows {
		b.messages = append(b.messages, rows[i].message)
	}
	return err
}

func (r *relay) sendAll(ctx context.Context, batches []*recordedBatch) []*model.Error {
	results := make([]*model.Error, len(batches))
	slots := make(chan struct{}, maxRequests)
	var requests sync.WaitGroup
	for i, b := range batches {
		if len(b.messages) == 0 {
			continue
		}
		slots <- struct{}{}
		requests.Go(func() {
			results[i] = r.broker.send(ctx, b)
			<-slots
		})
	}
	requests.Wait()
	return results
}

// wasStoredEarlier reports whether the partition has a batch of this epoch. It then either no longer knows the
// offset, or the batch has lost rows to an operator.
func wasStoredEarlier(err *model.Error) bool {
	return err.Reason == model.ReasonSequenceTooOld || err.Field == "producer.sequence"
}

// isEpochUnusable reports an error that no relay can overcome with the batch's producer and epoch. Either another relay
// is active, or the database or the cluster was restored from a backup.
func isEpochUnusable(err *model.Error) bool {
	isUnknown := err.Field == "producer.id" || err.Field == "producer.epoch"
	return isUnknown || err.Reason == model.ReasonFenced || wasStoredEarlier(err)
}

func (b *recordedBatch) retryLater(err *model.Error) {
	b.mayBeStored = b.mayBeStored || !session.Refused(err)
	pause := min(pollInterval<<min(b.failures, 8), maxRetryPause)
	b.failures++
	b.retryAt = time.Now().Add(max(pause, min(err.RetryAfter, time.Minute)))
}

// releaseRefused handles a batch that the broker refuses for good, and reports whether it is released.
// A release takes effect only if the relay row is unchanged, that is if no other relay has sent the batch.
func (r *relay) releaseRefused(b *recordedBatch, err *model.Error) bool {
	r.broker.forgetTopic(b.Topic)
	cause := clientinfo.PublicError(err)
	isTopicDeleted := err.Code == model.NotFound
	switch {
	case isEpochUnusable(err):
		r.broker.forgetEpochs()
		r.outbox.onError(fmt.Errorf("publish to %s after a takeover or a restore: %w", b.Topic, cause))
	case b.mayBeStored && !isTopicDeleted:
		// In another batch, the rows could be stored twice.
		b.messages = nil
		b.failures = 0
		b.retryAt = time.Now().Add(recheckInterval)
		r.outbox.onError(fmt.Errorf("topic %s waits for %d rows of %s, with IDs from %d to %d, which may be stored "+
			"and are now refused: %w; fix the cause, or delete the refused rows",
			b.Topic, len(b.Rows), r.tables.name, b.Rows[0], b.Rows[len(b.Rows)-1], cause))
		return false
	case b.hasCachedTopic, isTopicDeleted:
		// The next round checks each row against the current settings.
	case !r.holds.topics[b.Topic]:
		r.holds.holdTopic(b.Topic)
		r.reportRow(b.Rows[0], b.Topic, cause)
	}
	return true
}
