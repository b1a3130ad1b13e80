package apptest

import (
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// producerAliases implements ForgottenProducer. A partition forgets a producer only after days of silence, which no
// test can wait for. So the producer's further batches get an ID that the partition has never seen.
type producerAliases struct {
	mu      sync.Mutex
	streams map[producerStream]*streamState
	unused  []unusedID // one per waiting fault
}

// unusedID is a producer ID that a fault has obtained.
type unusedID struct {
	id    model.ProducerID
	fault injection
}

// producerStream is one series of sequence numbers.
type producerStream struct {
	topic     string
	partition model.Partition
	producer  model.ProducerID
	epoch     model.Epoch
}

type streamState struct {
	// submitted and stored are the ends of the latest batch that has reached a node, and of the latest that succeeded.
	submitted, stored model.Sequence
	aliases           []producerAlias // by sequence
}

// producerAlias is the ID of a stream's batches from a sequence on. Earlier batches keep theirs, so the
// partition still recognizes a retry after a lost response.
type producerAlias struct {
	from model.Sequence
	id   model.ProducerID
}

// forgetProducer waits for the next batch of an idempotent Kafka producer that has no other batch under way.
func (f injection) forgetProducer() {
	ctx, cancel := context.WithTimeout(f.healed, f.For)
	defer cancel()
	process := f.network.Process(rebalanceHost)
	defer process.Kill()
	cfg := f.clientConfig(process)
	for _, broker := range KafkaBrokers(cfg) {
		response, err := callKafka(ctx, cfg, broker, &kmsg.InitProducerIDRequest{})
		if issued, ok := response.(*kmsg.InitProducerIDResponse); err == nil && ok && issued.ErrorCode == 0 {
			withdraw := f.producerAliases.offer(unusedID{model.ProducerID(issued.ProducerID), f})
			<-ctx.Done()
			withdraw()
			return
		}
	}
}

// offer provides an ID for the next stream that can be forgotten.
func (p *producerAliases) offer(offered unusedID) (withdraw func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unused = append(p.unused, offered)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.unused = slices.DeleteFunc(p.unused, func(other unusedID) bool { return other.id == offered.id })
	}
}

// applyProducerAlias gives a Kafka producer's batch the ID of its alias. The caller reports a success with stored.
func (c *Cluster) applyProducerAlias(host string, request call.Client) (stored func()) {
	publish, ok := request.(*call.PublishBatch)
	if !ok || !publish.Verified {
		return func() {}
	}
	view := batch.View(publish.Batch)
	_, _, isAnonymous := view.Producer().Issuer()
	isKafkaProducer := isAnonymous && publish.TopicID == 0 // the Go client names the topic's ID
	if !isKafkaProducer {
		return func() {}
	}
	p := &c.producerAliases
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.state(producerStream{publish.Topic, publish.Partition, view.Producer(), view.Epoch()})
	first := view.Sequence()
	end := first + model.Sequence(view.Count())

	// An earlier attempt with an unknown outcome could be stored under the old ID, and then again under the new one.
	isFirstAttempt := first == s.submitted
	followsStoredBatch := first > 0 && first == s.stored
	if len(p.unused) > 0 && isFirstAttempt && followsStoredBatch {
		taken := p.unused[0]
		p.unused = p.unused[1:]
		s.aliases = append(s.aliases, producerAlias{from: first, id: taken.id})
		taken.fault.logFault(markFault, host, 0, "%s: %s/%d forgets a producer of %s", ForgottenProducer,
			publish.Topic, publish.Partition, host)
	}
	s.submitted = max(s.submitted, end)
	for _, alias := range slices.Backward(s.aliases) {
		if alias.from <= first {
			publish.Batch = view.WithProducer(alias.id, view.Epoch())
			break
		}
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		s.stored = max(s.stored, end)
	}
}

// state requires p.mu.
func (p *producerAliases) state(stream producerStream) *streamState {
	if p.streams == nil {
		p.streams = map[producerStream]*streamState{}
	}
	if p.streams[stream] == nil {
		p.streams[stream] = &streamState{}
	}
	return p.streams[stream]
}
