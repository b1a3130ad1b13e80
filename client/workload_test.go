package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/livetest"
)

// workload is one combination of the features that decide the shape of a pull's response.
type workload struct {
	mode          tapedeckv1.Mode
	keyOrdered    bool
	selectivity   int // the filter matches one message in so many; 1: no filter
	compression   client.Compression
	randomBytes   int // of each payload; the rest is zeros
	batchMessages int
	messageBytes  int
	messages      int
	keys          int
	partitions    uint32
	workers       int
	maxBytes      uint32
}

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// drawWorkload covers every pair of mode and compression in nine consecutive seeds.
func drawWorkload(seed uint64, maxMessages int) workload {
	r := rand.New(rand.NewPCG(seed, 0))
	w := workload{
		mode: tapedeckv1.Mode_MODE_SHARED, keyOrdered: seed%3 == 2, compression: client.Compression(seed / 3 % 3),
		selectivity: oneOf(r, 1, 2, 2, 10, 100), randomBytes: oneOf(r, 8, 1<<20),
		batchMessages: oneOf(r, 3, 100, 4096), messageBytes: oneOf(r, 10, 200, 5000, 300_000),
		keys: oneOf(r, 30, 1000), partitions: oneOf[uint32](r, 1, 4), workers: oneOf(r, 1, 3, 12),
		maxBytes: oneOf[uint32](r, 32<<10, 1<<20, 4<<20),
	}
	if seed%3 == 0 {
		w.mode = tapedeckv1.Mode_MODE_ORDERED
	}
	w.messages = min(maxMessages, maxMessages*5000/w.messageBytes)
	return w
}

func (w *workload) message(i int) *client.Message {
	payload := make([]byte, w.messageBytes)
	r := rand.NewPCG(uint64(i), 1)
	for k := range min(w.randomBytes, len(payload)) {
		payload[k] = byte(r.Uint64())
	}
	return &client.Message{Key: []byte(strconv.Itoa(i / w.selectivity % w.keys)), Payload: payload,
		Attributes: map[string]string{"n": strconv.Itoa(i), "wanted": strconv.FormatBool(i%w.selectivity == 0)}}
}

// envelopeBytes is the part of a response outside max_bytes: member, generation and address.
const envelopeBytes = 128

// pullMeter sets max_bytes in the client's pulls and checks the size of each response.
type pullMeter struct {
	http.Transport
	w     *workload
	fail  context.CancelCauseFunc
	pulls atomic.Int64
}

func decodeBody(body io.ReadCloser, into proto.Message) ([]byte, error) {
	defer func() { _ = body.Close() }()
	data, err := io.ReadAll(body)
	if err != nil {
		return nil, err
	}
	return data, proto.Unmarshal(data, into)
}

func (m *pullMeter) RoundTrip(r *http.Request) (*http.Response, error) {
	if !strings.HasSuffix(r.URL.Path, "/Pull") {
		return m.Transport.RoundTrip(r)
	}
	var request tapedeckv1.PullRequest
	if _, err := decodeBody(r.Body, &request); err != nil {
		return nil, err
	}
	request.MaxBytes = m.w.maxBytes
	data, err := proto.Marshal(&request)
	if err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	r.Body, r.GetBody, r.ContentLength = io.NopCloser(bytes.NewReader(data)), nil, int64(len(data))
	res, err := m.Transport.RoundTrip(r)
	if err != nil || res.StatusCode != http.StatusOK {
		return res, err
	}
	var response tapedeckv1.PullResponse
	if data, err = decodeBody(res.Body, &response); err != nil {
		return nil, err
	}
	res.Body = io.NopCloser(bytes.NewReader(data))
	m.pulls.Add(1)
	count := rangeMessages(&response)
	limit := count * (m.w.messageBytes + 200) // the response holds little besides its own messages
	if count > 1 {
		limit = min(limit, int(m.w.maxBytes))
	}
	if len(data) > limit+envelopeBytes {
		m.fail(fmt.Errorf("a response of %d messages has %d bytes; want at most %d", count, len(data), limit))
	}
	return res, nil
}

func rangeMessages(res *tapedeckv1.PullResponse) (n int) {
	for _, r := range res.GetRanges() {
		n += int(r.GetTo() - r.GetFrom())
	}
	return n
}

// publish creates the topic and its subscription "s", and publishes all messages.
func (w *workload) publish(t *testing.T, addresses []string, topic string) {
	t.Helper()
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	c, err := client.New(client.Config{Addresses: addresses})
	check(c, err)
	defer c.Close()
	check(c.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: topic, Partitions: w.partitions,
		Replicas: uint32(len(addresses))}))
	subscription := &tapedeckv1.CreateSubscriptionRequest{Topic: topic, Name: "s", Mode: w.mode, KeyOrdered: w.keyOrdered}
	if w.selectivity > 1 {
		subscription.Filter = `attributes.wanted == "true"`
	}
	check(c.CreateSubscription(ctx, subscription))
	p, err := c.NewProducer(ctx, topic, client.WithCompression(w.compression),
		client.WithBatchLimits(4<<20, w.batchMessages), client.WithLinger(time.Second))
	check(p, err)
	for i := range w.messages {
		check(nil, p.PublishAsync(ctx, w.message(i), func(_ client.Result, err error) {
			if err != nil {
				t.Errorf("publish message %d: %v", i, err)
			}
		}))
	}
	check(nil, p.Close(ctx))
}

// run checks that the workers receive exactly the wanted messages, intact, and that first
// deliveries keep the order of each key where that is promised.
func (w *workload) run(t *testing.T, addresses []string, topic string) {
	t.Logf("%+v", *w)
	w.publish(t, addresses, topic)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	meter := &pullMeter{w: w, fail: stop}
	defer meter.CloseIdleConnections()
	c, err := client.New(client.Config{Addresses: addresses, HTTP: &http.Client{Transport: meter}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	var mu sync.Mutex
	seen, last, wanted := map[int]bool{}, map[string]int{}, (w.messages+w.selectivity-1)/w.selectivity
	handle := func(_ context.Context, m *client.Message) error {
		i, err := strconv.Atoi(m.Attributes["n"])
		sent := w.message(i)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case err != nil || i%w.selectivity != 0 || !bytes.Equal(m.Payload, sent.Payload) || !bytes.Equal(m.Key, sent.Key):
			return fmt.Errorf("message %v is not wanted or not intact", m.Attributes)
		case seen[i]:
			return nil
		case (w.keyOrdered || w.mode == tapedeckv1.Mode_MODE_ORDERED) && i < last[string(m.Key)]:
			return fmt.Errorf("message %d of key %s follows message %d", i, m.Key, last[string(m.Key)])
		}
		if seen[i], last[string(m.Key)] = true, i; len(seen) == wanted {
			stop(io.EOF)
		}
		return nil
	}
	var workers sync.WaitGroup
	for range w.workers {
		workers.Go(func() {
			s, err := c.Subscribe(ctx, topic+"/s", client.WithAckInterval(time.Millisecond))
			if err == nil {
				err = s.Run(ctx, handle)
			}
			stop(err)
		})
	}
	workers.Wait()
	if err := context.Cause(ctx); !errors.Is(err, io.EOF) || meter.pulls.Load() == 0 {
		t.Fatalf("received %d of %d messages in %d pulls: %v", len(seen), wanted, meter.pulls.Load(), err)
	}
}

func runWorkloads(t *testing.T, from, to uint64, maxMessages int) {
	addresses := livetest.Start(t, 3).Addresses()
	for seed := from; seed < to; seed++ {
		name := fmt.Sprint("seed-", seed)
		t.Run(name, func(t *testing.T) {
			w := drawWorkload(seed, maxMessages)
			w.run(t, addresses, name)
		})
	}
}

func TestSeededWorkloads(t *testing.T) { runWorkloads(t, 0, 9, 600) }
