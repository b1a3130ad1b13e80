package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

const (
	connectCallers = 16
	connectBatch   = 100 // messages per request
)

// connectTopic uses only generated Connect clients for messages: unary protobuf calls
// over HTTP/1.1, sent to any node.
type connectTopic struct {
	*topic
	http    *http.Client
	nodes   []tapedeckv1connect.PubSubServiceClient
	queue   chan *workload.Message
	callers sync.WaitGroup
}

func newConnectTopic(ctx context.Context, base *topic) *connectTopic {
	t := &connectTopic{topic: base, queue: make(chan *workload.Message, base.spec.Window),
		http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: connectCallers}}}
	for _, address := range t.Cluster.Addresses() {
		transport := connecthttp.NewTransport(t.http, "http://"+address)
		t.nodes = append(t.nodes, tapedeckv1connect.NewPubSubServiceClient(connect.NewClient(transport)))
	}
	for i := range connectCallers {
		t.callers.Go(func() {
			for m := range t.queue {
				t.send(ctx, t.nodes[i%nodeCount], t.batch(m))
			}
		})
	}
	return t
}

func (t *connectTopic) Publish(_ context.Context, m *workload.Message) error {
	t.queue <- m
	return nil
}

// batch returns first and the messages that are already queued.
func (t *connectTopic) batch(first *workload.Message) []*workload.Message {
	batch := []*workload.Message{first}
	for len(batch) < connectBatch {
		var m *workload.Message
		select {
		case m = <-t.queue:
		default:
		}
		if m == nil {
			break
		}
		batch = append(batch, m)
	}
	return batch
}

func (t *connectTopic) send(ctx context.Context, to tapedeckv1connect.PubSubServiceClient, batch []*workload.Message) {
	req := &tapedeckv1.PublishRequest{Topic: t.name}
	for _, m := range batch {
		req.Messages = append(req.Messages, &tapedeckv1.Message{Key: m.Key, Payload: m.Payload})
	}
	resp, err := to.Publish(ctx, req)
	for _, result := range resp.GetResults() {
		if result.GetError() != nil {
			err = errors.New(result.GetError().GetMessage())
		}
	}
	for _, m := range batch {
		m.Done(err)
	}
}

func (t *connectTopic) Delete(ctx context.Context) error {
	close(t.queue)
	t.callers.Wait()
	t.http.CloseIdleConnections()
	return t.topic.Delete(ctx)
}

type connectSubscription struct {
	workload.Subscription
	topic *connectTopic
	path  string
}

func (t *connectTopic) Subscribe(ctx context.Context, name string) (workload.Subscription, error) {
	sub, err := t.topic.Subscribe(ctx, name)
	return &connectSubscription{sub, t, t.name + "/" + name}, err
}

// Consume alternates between Pull and Ack.
func (s *connectSubscription) Consume(ctx, stop context.Context, worker int, handle func([]byte)) error {
	node, member := s.topic.nodes[worker%nodeCount], fmt.Sprint("worker-", worker)
	for stop.Err() == nil {
		resp, err := node.Pull(ctx, &tapedeckv1.PullRequest{Subscription: s.path, Member: member,
			MaxMessages: uint32(s.topic.spec.Buffer), Wait: &durationpb.Duration{Seconds: 1}})
		if err != nil {
			return err
		}
		next := map[uint32]uint64{}
		for _, m := range resp.GetMessages() {
			handle(m.GetPayload())
			next[m.GetPartition()] = m.GetOffset() + 1
		}
		if len(next) == 0 {
			continue
		}
		ack := &tapedeckv1.AckRequest{Subscription: s.path, Member: member, Generation: resp.GetGeneration()}
		for partition, offset := range next {
			ack.UpTo = append(ack.UpTo, &tapedeckv1.AckUpTo{Partition: partition, NextOffset: offset})
		}
		if _, err := node.Ack(ctx, ack); err != nil {
			return err
		}
	}
	return nil
}
