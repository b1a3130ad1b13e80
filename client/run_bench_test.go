package client_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

const endlessBatchMessages = 250

// endlessBacklog is an ordered subscription that is cheap to serve, so that a benchmark measures the client.
type endlessBacklog struct {
	tapedeckv1connect.UnimplementedPubSubServiceHandler
	tapedeckv1connect.UnimplementedAdminServiceHandler
	batch []byte

	mu        sync.Mutex
	partition uint32
	ends      [8]uint64
}

func (*endlessBacklog) GetSubscription(context.Context, *tapedeckv1.GetSubscriptionRequest,
) (*tapedeckv1.GetSubscriptionResponse, error) {
	hour := durationpb.New(time.Hour)
	return &tapedeckv1.GetSubscriptionResponse{AckDeadline: hour, SessionTimeout: hour}, nil
}

func (e *endlessBacklog) Pull(_ context.Context, r *tapedeckv1.PullRequest) (*tapedeckv1.PullResponse, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.partition = (e.partition + 1) % uint32(len(e.ends))
	end := &e.ends[e.partition]
	pulled := &tapedeckv1.BatchRange{Partition: e.partition, From: *end, Attempt: 1}
	for range max(1, r.GetMaxMessages()/endlessBatchMessages) {
		start := len(pulled.Run)
		pulled.Run = append(pulled.Run, e.batch...)
		batch.View(pulled.Run[start:]).Stamp(model.Offset(*end), 1)
		*end += endlessBatchMessages
	}
	pulled.To = *end
	return &tapedeckv1.PullResponse{Member: r.GetMember(), Generation: 1, Ranges: []*tapedeckv1.BatchRange{pulled},
		Continuations: []*tapedeckv1.Continuation{{Partition: e.partition, Fence: 1}}}, nil
}

func (*endlessBacklog) Ack(_ context.Context, r *tapedeckv1.AckRequest) (*tapedeckv1.AckResponse, error) {
	response := &tapedeckv1.AckResponse{}
	for _, acked := range r.GetUpTo() {
		response.Results = append(response.Results, &tapedeckv1.AckResult{Partition: acked.GetPartition()})
	}
	return response, nil
}

func (*endlessBacklog) ExtendLease(context.Context, *tapedeckv1.ExtendLeaseRequest,
) (*tapedeckv1.ExtendLeaseResponse, error) {
	return &tapedeckv1.ExtendLeaseResponse{}, nil
}

func (*endlessBacklog) LeaveSubscription(context.Context, *tapedeckv1.LeaveSubscriptionRequest,
) (*tapedeckv1.LeaveSubscriptionResponse, error) {
	return &tapedeckv1.LeaveSubscriptionResponse{}, nil
}

// BenchmarkRun measures the client's work per message of 16 bytes, with a handler that does nothing.
func BenchmarkRun(b *testing.B) {
	messages := make([]batch.Message, endlessBatchMessages)
	for i := range messages {
		messages[i].Payload = make([]byte, 16)
	}
	stub := &endlessBacklog{batch: batch.Encode(messages, batch.Options{})}
	services, routes := connect.NewServer(), http.NewServeMux()
	tapedeckv1connect.RegisterPubSubServiceHandler(services, stub)
	tapedeckv1connect.RegisterAdminServiceHandler(services, stub)
	connecthttp.Mount(routes, services, connecthttp.WithCompressors())
	server := httptest.NewServer(routes)
	defer server.Close()

	c, err := client.New(client.Config{Addresses: []string{server.Listener.Addr().String()}, NoDirect: true})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	s, err := c.Subscribe(b.Context(), "jobs/work", client.WithBuffer(20_000))
	if err != nil {
		b.Fatal(err)
	}
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	left := b.N
	b.ReportAllocs()
	b.ResetTimer()
	err = s.Run(ctx, func(context.Context, *client.Message) error {
		left--
		if left == 0 {
			b.StopTimer()
			stop()
		}
		return nil
	})
	if err != nil {
		b.Fatal(err)
	}
}
