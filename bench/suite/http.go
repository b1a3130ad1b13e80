package main

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

// The clients in this file make unary calls over HTTP/1.1 to any node, as programs without Tapedeck's libraries do.

var httpClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}}

func (t *topic) urlOf(caller int) string {
	return "http://" + t.Cluster.Nodes[caller%nodeCount].Address
}

// post sends a body, and returns that of the response.
func post(ctx context.Context, url string, body []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := httpClient.Do(req)
	if err != nil {
		return nil, err
	}
	answer, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %.200s", resp.Status, answer)
	}
	return answer, errors.Join(err, resp.Body.Close())
}

// callJSON fails if any result of the response has an error.
func callJSON(ctx context.Context, url string, request any) ([]byte, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	answer, err := post(ctx, url, body)
	if _, detail, hasError := bytes.Cut(answer, []byte(`"error":`)); hasError {
		return nil, fmt.Errorf("%.200s", detail)
	}
	return answer, err
}

func (t *topic) publishJSON(ctx context.Context, caller int, messages []*workload.Message) error {
	type message struct {
		Key     []byte `json:"key"`
		Payload []byte `json:"payload"`
	}
	list := make([]message, len(messages))
	for i, m := range messages {
		list[i] = message{m.Key, m.Payload}
	}
	_, err := callJSON(ctx, t.urlOf(caller)+"/v1/topics/"+t.name+"/publish", map[string]any{"messages": list})
	return err
}

// pullJSON alternates between a pull and an ack.
func (s *subscription) pullJSON(ctx, stop context.Context, worker int, handle func([]byte)) error {
	url := s.urlOf(worker) + "/v1/subscriptions/" + s.path
	member := fmt.Sprint("worker-", worker)
	for stop.Err() == nil {
		answer, err := callJSON(ctx, url+"/pull", map[string]any{"member": member, "wait": "1s"})
		if err != nil {
			return err
		}
		var pulled struct {
			Generation string `json:"generation"`
			Messages   []struct {
				Partition uint32 `json:"partition"`
				Offset    uint64 `json:"offset,string"`
				Payload   []byte `json:"payload"`
			} `json:"messages"`
		}
		if err := json.Unmarshal(answer, &pulled); err != nil {
			return err
		}
		next := map[uint32]uint64{}
		for _, m := range pulled.Messages {
			handle(m.Payload)
			next[m.Partition] = m.Offset + 1
		}
		var upTo []map[string]any
		for partition, offset := range next {
			upTo = append(upTo, map[string]any{"partition": partition, "next_offset": offset})
		}
		if len(upTo) == 0 {
			continue
		}
		ack := map[string]any{"member": member, "generation": pulled.Generation, "up_to": upTo}
		if _, err := callJSON(ctx, url+"/ack", ack); err != nil {
			return err
		}
	}
	return nil
}

// generatedClients returns a Connect client for each node.
func (b *tapedeck) generatedClients() (clients []tapedeckv1connect.PubSubServiceClient) {
	for _, address := range b.Cluster.Addresses() {
		transport := connecthttp.NewTransport(httpClient, "http://"+address)
		clients = append(clients, tapedeckv1connect.NewPubSubServiceClient(connect.NewClient(transport)))
	}
	return clients
}

func (t *topic) publishProtobuf(ctx context.Context, caller int, messages []*workload.Message) error {
	req := &tapedeckv1.PublishRequest{Topic: t.name}
	for _, m := range messages {
		req.Messages = append(req.Messages, &tapedeckv1.Message{Key: m.Key, Payload: m.Payload})
	}
	resp, err := t.generated[caller%nodeCount].Publish(ctx, req)
	for _, result := range resp.GetResults() {
		if result.GetError() != nil {
			return errors.New(result.GetError().GetMessage())
		}
	}
	return err
}

// pullProtobuf alternates between Pull and Ack.
func (s *subscription) pullProtobuf(ctx, stop context.Context, worker int, handle func([]byte)) error {
	node, member := s.generated[worker%nodeCount], fmt.Sprint("worker-", worker)
	for stop.Err() == nil {
		resp, err := node.Pull(ctx, &tapedeckv1.PullRequest{Subscription: s.path, Member: member,
			Wait: &durationpb.Duration{Seconds: 1}})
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
