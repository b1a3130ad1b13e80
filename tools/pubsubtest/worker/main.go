// Command worker is a member of package handlertest that uses Google's Go library. The programs handler_worker.py and
// handler-worker.js in ../testdata do the same.
package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"sync/atomic"
	"time"

	"cloud.google.com/go/pubsub/v2"
	"google.golang.org/api/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/tapedeck/tapedeck/tools/handlertest"
)

// settings are explained in package handlertest.
type settings struct {
	Form, Topic                   string
	Servers                       []string
	DelayMs, NackPercent, LeaseMs int
	ExactlyOnce                   bool
}

type event = handlertest.Event

type worker struct {
	settings
	calls atomic.Int64
}

func main() {
	w := &worker{}
	handlertest.Main(&w.settings, w.run)
}

func (w *worker) run(stopped context.Context) error {
	endpoint := w.Servers[0]
	if address, err := netip.ParseAddrPort(endpoint); err != nil || !address.Addr().IsLoopback() {
		return fmt.Errorf("%q is not a loopback address", endpoint)
	}
	// Without authentication, the library looks for no credentials and no metadata server.
	c, err := pubsub.NewClient(context.Background(), w.Topic, option.WithEndpoint(endpoint),
		option.WithoutAuthentication(), option.WithTelemetryDisabled(),
		option.WithGRPCDialOption(grpc.WithTransportCredentials(insecure.NewCredentials())))
	if err != nil {
		return err
	}
	return handlertest.Serve(stopped, w.Form, func(stopped context.Context) error {
		s := c.Subscriber("work")
		lease := time.Duration(w.LeaseMs) * time.Millisecond
		s.ReceiveSettings.MinDurationPerAckExtension = lease
		s.ReceiveSettings.MaxDurationPerAckExtension = lease
		event{Event: "subscribed"}.Print()
		return s.Receive(stopped, w.handle)
	})
}

// handle finishes its work also while the worker stops.
func (w *worker) handle(_ context.Context, m *pubsub.Message) {
	call := w.calls.Add(1)
	event{Event: "start", Call: call, Key: m.OrderingKey, Payload: string(m.Data)}.Print()
	isBad := handlertest.IsBad(m.Data)
	if !isBad {
		time.Sleep(time.Duration(w.DelayMs) * time.Millisecond)
	}
	if isBad || rand.IntN(100) < w.NackPercent {
		event{Event: "end", Call: call, Result: "failed"}.Print()
		m.Nack()
		return
	}
	event{Event: "end", Call: call, Result: "succeeded"}.Print()
	if !w.ExactlyOnce {
		m.Ack()
		return
	}
	result := m.AckWithResult()
	go func() {
		status, err := result.Get(context.Background())
		if err == nil && status == pubsub.AcknowledgeStatusSuccess {
			event{Event: "confirmed", Call: call, Payload: string(m.Data)}.Print()
		}
	}()
}
