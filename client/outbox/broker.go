package outbox

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/internal/session"
)

const (
	// requestTimeout is the time for one attempt, apart from its upload.
	requestTimeout = 6 * time.Second
	// uploadTimePerByte allows for a link of 1 Mbit/s.
	uploadTimePerByte = 8 * time.Microsecond
)

// broker is the active relay's view of the cluster. Only send may be called concurrently.
type broker struct {
	client *client.Client
	topics map[string]topicInfo

	producerName string
	producer     model.ProducerID
	// The epochs in (epoch, lastEpoch] are reserved and unused. They exceed those of all earlier relays.
	epoch, lastEpoch model.Epoch
}

// topicInfo is a topic's settings.
type topicInfo struct {
	refusal error // the topic does not exist or is not permitted; the other fields are then unset

	id              model.TopicID
	partitions      uint32
	keyHash         tapedeckv1.KeyHash
	maxMessageBytes int
	needsKey        bool

	readAt   time.Time
	isCached bool
}

func newBroker(c *client.Client, producerName string) *broker {
	return &broker{client: c, topics: map[string]topicInfo{}, producerName: producerName}
}

// topic returns a topic's settings, which are at most recheckInterval old.
func (b *broker) topic(ctx context.Context, name string) (topicInfo, error) {
	isStale := func(_ string, t topicInfo) bool { return time.Since(t.readAt) >= recheckInterval }
	if t, ok := b.topics[name]; ok && !isStale(name, t) {
		t.isCached = true
		return t, nil
	}
	maps.DeleteFunc(b.topics, isStale)
	r, err := b.client.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: name})
	if refused, ok := errors.AsType[*client.Error](err); ok && isRefusalOfTopic(refused) {
		return topicInfo{refusal: err}, nil
	}
	if err != nil {
		return topicInfo{}, fmt.Errorf("read the settings of topic %s: %w", name, err)
	}
	t := topicInfo{
		id:              model.TopicID(r.GetTopicId()),
		partitions:      uint32(len(r.GetPartitions())),
		keyHash:         r.GetKeyHash(),
		maxMessageBytes: int(r.GetMaxMessageBytes()),
		needsKey:        r.GetCleanup().GetPolicy() >= tapedeckv1.CleanupPolicy_CLEANUP_POLICY_COMPACT,
		readAt:          time.Now(),
	}
	b.topics[name] = t
	return t, nil
}

func isRefusalOfTopic(err *client.Error) bool {
	code := model.Code(err.Code)
	return code == model.NotFound || code == model.PermissionDenied || code == model.InvalidArgument
}

func (b *broker) forgetTopic(name string) { delete(b.topics, name) }

// check returns the error with which the broker would refuse a row.
func (t *topicInfo) check(r *row) error {
	if r.err != nil {
		return r.err
	}
	if err := r.message.Check("message", t.maxMessageBytes); err != nil {
		return clientinfo.PublicError(err)
	}
	if t.needsKey && !r.message.HasKey() {
		return clientinfo.PublicError(model.Invalid("message.key", "is required, because the topic is compacted"))
	}
	return nil
}

// partitionOf puts all messages without a key into the partition that the seed selects.
func (t *topicInfo) partitionOf(key []byte, seed uint32) model.Partition {
	if len(key) == 0 {
		return model.Partition(seed % t.partitions)
	}
	return model.Partition(client.PartitionFor(key, t.partitions, t.keyHash))
}

// assignEpoch gives the batches of a round the next epoch.
func (b *broker) assignEpoch(ctx context.Context, batches []*recordedBatch) error {
	if b.epoch >= b.lastEpoch {
		open := &call.OpenProducerCall{Name: b.producerName, ReserveEpochs: true}
		result, err := clientinfo.Send(ctx, b.client, session.Send{Call: open, Deadline: requestTimeout})
		if err != nil {
			return fmt.Errorf("open producer %s: %w", b.producerName, clientinfo.PublicError(err))
		}
		opened := result.(*call.OpenProducerCallResult)
		if opened.LastEpoch <= opened.Epoch {
			return errors.New("the relay requires cluster version 7 or later; run tapedeck cluster upgrade")
		}
		// The first epoch stays unused, because a partition does not remember an epoch of 1.
		b.producer = opened.ID
		b.epoch = opened.Epoch
		b.lastEpoch = opened.LastEpoch
	}
	b.epoch++
	for _, recorded := range batches {
		recorded.Producer = b.producer
		recorded.Epoch = b.epoch
	}
	return nil
}

func (b *broker) forgetEpochs() { b.lastEpoch = 0 }

// send makes one attempt to store a batch.
func (b *broker) send(ctx context.Context, recorded *recordedBatch) *model.Error {
	encoded := batch.Encode(recorded.messages, batch.Options{Producer: recorded.Producer, Epoch: recorded.Epoch})
	_, err := clientinfo.Send(ctx, b.client, session.Send{
		// With Start, the partition also refuses a repeat after it has forgotten all of the producer but its epoch.
		Call: &call.PublishBatch{Topic: recorded.Topic, TopicID: recorded.TopicID, Partition: recorded.Partition,
			Batch: encoded, Start: true},
		Deadline: requestTimeout + time.Duration(len(encoded))*uploadTimePerByte,
		Route:    session.Route{Topic: recorded.Topic, Partition: recorded.Partition, HasPartition: true},
	})
	return err
}
