// Command worker is a member of package handlertest that uses Google's Go library. The programs handler_worker.py and
// handler-worker.js in ../testdata do the same.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"cloud.google.com/go/pubsub/v2"
	"google.golang.org/api/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// settings are explained in package handlertest.
type settings struct {
	Topic                         string
	Servers                       []string
	DelayMs, NackPercent, LeaseMs int
	ExactlyOnce                   bool
}

type event struct {
	Event, Key, Payload, Result string
	Call, At                    int64
}

func (e event) print() {
	e.At = time.Now().UnixMilli()
	line, _ := json.Marshal(e)
	fmt.Println(string(line))
}

type worker struct {
	settings
	calls atomic.Int64
}

func main() {
	exit := event{Event: "exit"}
	if err := new(worker).run(); err != nil {
		exit.Result = err.Error()
	}
	exit.print()
}

func (w *worker) run() error {
	if err := json.NewDecoder(os.Stdin).Decode(&w.settings); err != nil {
		return err
	}
	endpoint := w.Servers[0]
	if address, err := netip.ParseAddrPort(endpoint); err != nil || !address.Addr().IsLoopback() {
		return fmt.Errorf("%q is not a loopback address", endpoint)
	}
	stopped, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	// Without authentication, the library looks for no credentials and no metadata server.
	c, err := pubsub.NewClient(context.Background(), w.Topic, option.WithEndpoint(endpoint),
		option.WithoutAuthentication(), option.WithTelemetryDisabled(),
		option.WithGRPCDialOption(grpc.WithTransportCredentials(insecure.NewCredentials())))
	if err != nil {
		return err
	}
	s := c.Subscriber("work")
	lease := time.Duration(w.LeaseMs) * time.Millisecond
	s.ReceiveSettings.MinDurationPerAckExtension = lease
	s.ReceiveSettings.MaxDurationPerAckExtension = lease
	event{Event: "ready"}.print()
	return s.Receive(stopped, w.handle)
}

// handle finishes its work also while the worker stops.
func (w *worker) handle(_ context.Context, m *pubsub.Message) {
	call := w.calls.Add(1)
	event{Event: "start", Call: call, Key: m.OrderingKey, Payload: string(m.Data)}.print()
	time.Sleep(time.Duration(w.DelayMs) * time.Millisecond)
	if rand.IntN(100) < w.NackPercent {
		event{Event: "end", Call: call, Result: "failed"}.print()
		m.Nack()
		return
	}
	event{Event: "end", Call: call, Result: "succeeded"}.print()
	if !w.ExactlyOnce {
		m.Ack()
		return
	}
	result := m.AckWithResult()
	go func() {
		status, err := result.Get(context.Background())
		if err == nil && status == pubsub.AcknowledgeStatusSuccess {
			event{Event: "confirmed", Call: call, Payload: string(m.Data)}.print()
		}
	}()
}
