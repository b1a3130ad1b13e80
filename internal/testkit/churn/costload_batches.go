package churn

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// The code in costload*.go has the loads that cost a node far more than they cost their sender: small stored batches
// that expand, read by every kind of reader, and many amplifying requests at once.
//
// The cost test of node/live measures the live heap under them, and the noisy-neighbor scenario the peak RSS. The
// node needs authentication, the Kafka and Pub/Sub APIs, and push to loopback addresses.

const (
	admin  = "tapedeck.v1.AdminService/"
	pubsub = "tapedeck.v1.PubSubService/"
)

// CostShape describes a batch of a Kafka producer. Every record has a header, and every second one repeats a key.
type CostShape struct {
	Name                         string
	Records, ValueBytes, Headers int
	Uncompressed                 bool // otherwise gzip
}

// Shapes of stored batches.
var (
	CostLong = CostShape{Name: "long", Records: 10_000, ValueBytes: 1500, Headers: 1}
	// the most records and headers that a batch can have
	CostMany  = CostShape{Name: "many", Records: 1 << 18, Headers: 4}
	CostPlain = CostShape{Name: "plain", Records: 7000, ValueBytes: 1000, Headers: 1, Uncompressed: true}
)

// Encode returns the batch.
func (s CostShape) Encode() []byte {
	value := make([]byte, s.ValueBytes)
	var headers []kmsg.Header
	for i := range s.Headers {
		headers = append(headers, kmsg.Header{Key: string(rune('a' + i)), Value: []byte("v")})
	}
	records := make([]kmsg.Record, s.Records)
	for i := range records {
		records[i] = kmsg.Record{Key: []byte(strconv.Itoa(i / 2)), Value: value, Headers: headers}
	}
	if s.Uncompressed {
		return kafkatest.Batch(kmsg.RecordBatch{ProducerID: -1, FirstTimestamp: 1}, nil, records...)
	}
	return kafkatest.Codecs()[0].Batch(1, records...)
}

// Store creates a topic with one partition and copies of a batch.
func (t *CostTarget) Store(ctx context.Context, topic string, batch []byte, copies int) error {
	err := t.createTopic(ctx, topic)
	if err != nil {
		return err
	}
	return t.withKafka(ctx, t.Token, func(conn *kafkatest.Conn) error {
		for range copies {
			resp, err := conn.Call(kafkatest.Produce(topic, 0, batch))
			if err != nil {
				return err
			}
			if code := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
				return fmt.Errorf("produce: error code %d", code)
			}
		}
		return nil
	})
}

func (t *CostTarget) createTopic(ctx context.Context, topic string) error {
	return t.call(ctx, admin+"CreateTopic", nil, `{"name":%q,"partitions":1,"replicas":%d}`, topic, t.Replicas)
}

// CostReader reads count small parts of a stored topic.
type CostReader struct {
	Name string
	Read func(ctx context.Context, topic string, count int) error
}

// Readers returns every kind of reader that a client can start. Each runs once per topic, and compaction last.
func (t *CostTarget) Readers() []CostReader {
	return []CostReader{
		{"pull", t.worker("pull", "", "Ack")},
		{"filter", t.worker("filter", `,"filter":"attributes.a == \"v\""`, "Ack")},
		{"dead-letter", t.deadLetter},
		{"push", t.Push},
		{"pubsub", t.pullPubSub},
		{"fetch", t.fetch},
		{"kafka", t.fetchKafka},
		{"lookup", t.lookUp},
		{"compaction", t.Compact},
	}
}

func (t *CostTarget) subscribe(ctx context.Context, topic, name, settings string) error {
	return t.call(ctx, admin+"CreateSubscription", nil,
		`{"topic":%q,"name":%q,"earliest":{},"mode":"MODE_SHARED"%s}`, topic, name, settings)
}

// worker returns a reader that pulls one message at a time, and settles it with Ack or Nack.
func (t *CostTarget) worker(name, settings, settle string) func(context.Context, string, int) error {
	return func(ctx context.Context, topic string, count int) error {
		if err := t.subscribe(ctx, topic, name, settings); err != nil {
			return err
		}
		member := fmt.Sprintf(`"subscription":"%s/%s","member":"m"`, topic, name)
		for done := 0; done < count; {
			var pulled struct {
				Generation string
				Messages   []struct{ Offset, Delivery string }
			}
			if err := t.call(ctx, pubsub+"Pull", &pulled, `{%s,"maxMessages":1,"wait":"1s"}`, member); err != nil {
				return err
			}
			for _, m := range pulled.Messages {
				offsets := fmt.Sprintf(`"offsets":[%q]`, m.Offset)
				if settle == "Nack" {
					offsets += fmt.Sprintf(`,"deliveries":[%q]`, m.Delivery)
				}
				err := t.call(ctx, pubsub+settle, nil, `{%s,"generation":%q,"offsets":[{%s}]}`,
					member, pulled.Generation, offsets)
				if err != nil {
					return err
				}
				done++
			}
		}
		return nil
	}
}

type topicInfo struct {
	Partitions []struct {
		HighWatermark int `json:",string"`
	}
}

func (t *CostTarget) deadLetter(ctx context.Context, topic string, count int) error {
	dead := topic + "-dead"
	if err := t.createTopic(ctx, dead); err != nil {
		return err
	}
	settings := fmt.Sprintf(`,"maxDeliveryAttempts":1,"disableCircuitBreaker":true,"deadLetterTopic":%q`, dead)
	if err := t.worker("dead-letter", settings, "Nack")(ctx, topic, count); err != nil {
		return err
	}
	return await(ctx, "the dead letters are stored", func() (bool, error) {
		var info topicInfo
		err := t.call(ctx, admin+"GetTopic", &info, `{"topic":%q}`, dead)
		return err == nil && info.Partitions[0].HighWatermark >= count, err
	})
}

// Push creates count push subscriptions, and deletes them once each has delivered some messages.
func (t *CostTarget) Push(ctx context.Context, topic string, count int) error {
	const messagesEach = 20
	delivered := make([]atomic.Int64, count)
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if i, err := strconv.Atoi(r.URL.Path[1:]); err == nil && i >= 0 && i < count {
			delivered[i].Add(1)
		}
	}))
	defer endpoint.Close()
	var allDelivered sync.WaitGroup
	allDelivered.Add(count)
	return together(count, func(i int) error {
		name := fmt.Sprint("push", i)
		err := t.subscribe(ctx, topic, name, fmt.Sprintf(`,"push":{"url":"%s/%d"}`, endpoint.URL, i))
		if err == nil {
			err = await(ctx, name+" delivers", func() (bool, error) { return delivered[i].Load() >= messagesEach, nil })
		}
		allDelivered.Done()
		allDelivered.Wait()
		if err != nil {
			return err
		}
		return t.call(ctx, admin+"DeleteSubscription", nil, `{"subscription":"%s/%s"}`, topic, name)
	})
}

func (t *CostTarget) pullPubSub(ctx context.Context, topic string, count int) error {
	const subscriber = "google.pubsub.v1.Subscriber/"
	name := "projects/p/subscriptions/" + topic
	err := t.call(ctx, subscriber+"CreateSubscription", nil,
		`{"name":%q,"topic":"projects/_/topics/%s","retainAckedMessages":true}`, name, topic)
	if err == nil {
		err = t.call(ctx, subscriber+"Seek", nil, `{"subscription":%q,"time":"2000-01-01T00:00:00Z"}`, name)
	}
	for done := 0; done < count && err == nil; {
		var pulled struct{ ReceivedMessages []struct{} }
		err = t.call(ctx, subscriber+"Pull", &pulled, `{"subscription":%q,"maxMessages":1}`, name)
		done += len(pulled.ReceivedMessages)
	}
	return err
}

// fetch asks for as much as possible, count times at once.
func (t *CostTarget) fetch(ctx context.Context, topic string, count int) error {
	return together(count, func(i int) error {
		return t.call(ctx, pubsub+"Fetch", nil, `{"topic":%q,"offset":%d,"maxBytes":8388608}`, topic, i)
	})
}

// fetchKafka starts inside the batch, so that the node must convert it.
func (t *CostTarget) fetchKafka(ctx context.Context, topic string, count int) error {
	return together(count, func(i int) error {
		return t.withKafka(ctx, t.Token, func(conn *kafkatest.Conn) error {
			return await(ctx, "a fetch has records", func() (bool, error) {
				resp, err := conn.Call(kafkatest.Fetch(topic, int64(i+1)))
				return err == nil && len(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches) > 0, err
			})
		})
	})
}

func (t *CostTarget) lookUp(ctx context.Context, topic string, count int) error {
	return together(count, func(int) error {
		return t.call(ctx, admin+"GetTopic", nil, `{"topic":%q,"eventTime":"1970-01-01T00:00:00.001Z"}`, topic)
	})
}

// Compact compacts the topic beside one reader, until its first message is gone.
func (t *CostTarget) Compact(ctx context.Context, topic string, _ int) error {
	err := t.call(ctx, admin+"UpdateTopic", nil,
		`{"topic":%q,"force":true,"cleanup":{"policy":"CLEANUP_POLICY_COMPACT","maxCompactionLag":"1s"}}`, topic)
	if err != nil {
		return err
	}
	return await(ctx, "the topic is compacted", func() (bool, error) {
		var fetched struct{ Messages []struct{ Offset string } }
		err := t.call(ctx, pubsub+"Fetch", &fetched, `{"topic":%q,"maxMessages":1}`, topic)
		return len(fetched.Messages) > 0 && fetched.Messages[0].Offset != "0", err
	})
}
