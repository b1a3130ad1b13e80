package oteltapedeck_test

import (
	"context"
	"errors"
	"testing"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	api "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/client/oteltapedeck"
	"github.com/tapedeck/tapedeck/node/livetest"
)

func TestARedrivenMessageKeepsItsTrace(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := must(client.New(client.Config{Addresses: livetest.Start(t, 1).Addresses()}))
	defer c.Close()
	for _, topic := range []string{"orders", "dead"} {
		must(c.CreateTopic(ctx, &api.CreateTopicRequest{Name: topic, Partitions: 1, Replicas: 1}))
	}
	must(c.CreateSubscription(ctx, &api.CreateSubscriptionRequest{Topic: "orders", Name: "mail",
		MaxDeliveryAttempts: 1, DeadLetterTopic: "dead"}))
	provider := sdk.NewTracerProvider()
	tracer := oteltapedeck.New(oteltapedeck.Config{TracerProvider: provider})
	request, root := provider.Tracer("test").Start(ctx, "checkout")
	p := must(tracer.NewProducer(ctx, c, "orders"))
	must(p.Publish(request, &client.Message{Payload: []byte("lamp")}))
	defer func() { _ = p.Close(ctx) }()

	traces := make(chan trace.TraceID, 10)
	subscriber := must(c.Subscribe(ctx, "orders/mail"))
	go func() {
		_ = subscriber.Run(ctx, tracer.Handler("orders/mail", func(ctx context.Context, m *client.Message) error {
			traces <- trace.SpanContextFromContext(ctx).TraceID()
			m.Reject(errors.New("no stock"))
			return nil
		}))
	}()
	for i, to := range []string{"orders", ""} {
		must(c.Fetch(ctx, client.FetchRequest{Topic: "dead", Offset: uint64(i), Wait: 30 * time.Second}))
		must(c.Redrive(ctx, client.RedriveRequest{Topic: "dead", To: to}))
	}
	for i := range 3 {
		select {
		case got := <-traces:
			if want := root.SpanContext().TraceID(); got != want {
				t.Errorf("delivery %d is in trace %v, want %v", i+1, got, want)
			}
		case <-ctx.Done():
			t.Fatalf("delivery %d is missing", i+1)
		}
	}
}
