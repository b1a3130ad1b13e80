package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core/batch"
)

// modelBroker is a topic of two partitions behind an http.RoundTripper. It can hold each request of a producer
// until the test decides its fate.
type modelBroker struct {
	*fakeNode // its mu guards the other fields too
	handler   http.Handler

	logs      [2]modelPartition
	isHolding bool
	held      []*heldRequest
}

type modelPartition struct {
	messages        []batch.Message
	epoch, sequence uint64
	bases           map[uint64]uint64 // by sequence, within the epoch
}

// fate is what happens to a request.
type fate string

const (
	served       fate = "served"
	notConnected fate = "not connected"
	requestLost  fate = "request lost"
	responseLost fate = "response lost"
	noLeaderYet  fate = "no leader"
)

type heldRequest struct {
	order  string // among the held requests, whichever goroutine came first
	decide func(fate)
}

func newModelBroker() *modelBroker {
	b := &modelBroker{fakeNode: &fakeNode{}}
	b.topic = func() (*tapedeckv1.GetTopicResponse, error) {
		return &tapedeckv1.GetTopicResponse{Name: "orders", MapVersion: 1,
			Partitions: []*tapedeckv1.PartitionInfo{{Partition: 0}, {Partition: 1}}}, nil
	}
	server, mux := connect.NewServer(), http.NewServeMux()
	tapedeckv1connect.RegisterPubSubServiceHandler(server, b)
	tapedeckv1connect.RegisterAdminServiceHandler(server, b)
	connecthttp.Mount(mux, server, connecthttp.WithCompressors())
	b.handler = mux
	return b
}

// RoundTrip implements http.RoundTripper. A request can still be served after its caller has given up.
func (b *modelBroker) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil || r.URL.Path == tapedeckv1connect.AdminServiceGetClusterProcedure {
		return httptest.NewRecorder().Result(), nil // a check of health or identity
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	response, done := httptest.NewRecorder(), make(chan error, 1)
	request := httptest.NewRequest(r.Method, r.URL.Path, bytes.NewReader(body))
	request.Header = r.Header.Clone()
	b.hold(&heldRequest{order: orderOf(r.URL.Path, body), decide: func(f fate) { done <- b.serve(f, response, request) }})
	select {
	case err := <-done:
		if err != nil {
			return nil, err
		}
		return response.Result(), nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

func orderOf(path string, body []byte) string {
	var r tapedeckv1.PublishBatchRequest
	if path != tapedeckv1connect.PubSubServicePublishBatchProcedure || proto.Unmarshal(body, &r) != nil {
		return path
	}
	v := batch.View(r.GetBatch())
	return fmt.Sprint(r.GetPartition(), v.Epoch(), v.Sequence())
}

func (b *modelBroker) serve(f fate, w http.ResponseWriter, r *http.Request) error {
	switch f {
	case notConnected:
		return &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	case requestLost:
		return io.ErrUnexpectedEOF
	}
	b.handler.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), fateKey{}, f)))
	if f == responseLost {
		return io.ErrUnexpectedEOF
	}
	return nil
}

type fateKey struct{}

func (b *modelBroker) hold(r *heldRequest) {
	b.mu.Lock()
	isHolding := b.isHolding
	if isHolding {
		b.held = append(b.held, r)
	}
	b.mu.Unlock()
	if !isHolding {
		r.decide(served)
	}
}

// setHolding also serves the requests that are held.
func (b *modelBroker) setHolding(isHolding bool) {
	b.mu.Lock()
	held := b.held
	b.held, b.isHolding = nil, isHolding
	b.mu.Unlock()
	for _, r := range held {
		r.decide(served)
	}
}

func (b *modelBroker) decideOne(t *rapid.T) {
	// The draws do not depend on the held requests, which goroutines may have added in any order.
	i := rapid.IntRange(0, 7).Draw(t, "request")
	f := rapid.SampledFrom([]fate{served, responseLost, requestLost, noLeaderYet, notConnected}).Draw(t, "fate")
	if r := b.take(i); r != nil {
		r.decide(f)
	}
}

func (b *modelBroker) take(i int) *heldRequest {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.held) == 0 {
		return nil
	}
	slices.SortStableFunc(b.held, func(x, y *heldRequest) int { return cmp.Compare(x.order, y.order) })
	i %= len(b.held)
	r := b.held[i]
	b.held = slices.Delete(b.held, i, i+1)
	return r
}

func refusal(reason, name string, value uint64) error {
	return brokerError(connect.CodeFailedPrecondition, "refused",
		&errdetails.ErrorInfo{Reason: reason, Metadata: map[string]string{name: strconv.FormatUint(value, 10)}})
}

func (b *modelBroker) PublishBatch(ctx context.Context, r *tapedeckv1.PublishBatchRequest,
) (*tapedeckv1.PublishBatchResponse, error) {
	if ctx.Value(fateKey{}) == noLeaderYet {
		return nil, noLeader(0)
	}
	v := batch.View(r.GetBatch())
	messages, err := v.Messages(nil)
	if err != nil {
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	log := &b.logs[r.GetPartition()]
	epoch, sequence := uint64(v.Epoch()), uint64(v.Sequence())
	switch {
	case epoch < log.epoch:
		return nil, refusal(ReasonFenced, "current", log.epoch)
	case epoch > log.epoch && sequence != 0:
		return nil, refusal(ReasonSequenceUnknown, "expectedSequence", 0)
	case epoch > log.epoch:
		log.epoch, log.sequence, log.bases = epoch, 0, map[uint64]uint64{}
	}
	if base, ok := log.bases[sequence]; ok {
		return &tapedeckv1.PublishBatchResponse{Base: base, Duplicate: true}, nil
	}
	if sequence != log.sequence {
		return nil, refusal(ReasonSequenceGap, "expectedSequence", log.sequence)
	}
	log.bases[sequence] = uint64(len(log.messages))
	log.messages = append(log.messages, messages...)
	log.sequence += uint64(len(messages))
	return &tapedeckv1.PublishBatchResponse{Base: log.bases[sequence]}, nil
}

// positions returns where each message is stored, by the number in its payload. The numbers of a key must ascend.
func (b *modelBroker) positions() (map[int]Result, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	stored, next := map[int]Result{}, map[string]int{}
	for partition, log := range b.logs {
		for offset, m := range log.messages {
			number, err := strconv.Atoi(string(m.Payload))
			if err != nil || number < next[string(m.Key)] {
				return nil, fmt.Errorf("message %q at %d/%d is changed, repeated or out of order", m.Payload, partition, offset)
			}
			next[string(m.Key)] = number + 1
			stored[number] = Result{Partition: uint32(partition), Offset: uint64(offset)}
		}
	}
	return stored, nil
}
