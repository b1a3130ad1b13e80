package oteltapedeck_test

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	api "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/client/oteltapedeck"
	"github.com/tapedeck/tapedeck/node/livetest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestTraceReachesHandler(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := must(client.New(client.Config{Addresses: livetest.Start(t, 1).Addresses()}))
	defer c.Close()
	must(c.CreateTopic(ctx, &api.CreateTopicRequest{Name: "orders", Partitions: 1, Replicas: 1}))
	must(c.CreateSubscription(ctx, &api.CreateSubscriptionRequest{Topic: "orders", Name: "mail"}))
	recorder := tracetest.NewSpanRecorder()
	provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(recorder))
	tracer := oteltapedeck.New(oteltapedeck.Config{TracerProvider: provider})

	request, root := provider.Tracer("test").Start(ctx, "checkout")
	p := must(tracer.NewProducer(ctx, c, "orders"))
	m := &client.Message{Attributes: map[string]string{"region": "eu", "tracestate": "stale=1"}}
	must(p.Publish(request, m))
	if err := errors.Join(p.PublishAsync(request, m, nil), p.PublishTo(request, 0, m, nil), p.Close(ctx)); err != nil {
		t.Fatal(err)
	}
	if len(m.Attributes) != 2 || m.Attributes["traceparent"] != "" {
		t.Errorf("the caller's attributes were modified: %v", m.Attributes)
	}
	failure := errors.New("out of stock")
	handler := tracer.Handler("orders/mail", func(ctx context.Context, m *client.Message) error {
		got := trace.SpanContextFromContext(ctx)
		if got.TraceID() != root.SpanContext().TraceID() || got.TraceState().Len() != 0 || m.Attributes["region"] != "eu" {
			t.Errorf("offset %d has trace %v and attributes %v", m.Offset, got.TraceID(), m.Attributes)
		}
		if m.Offset == 2 {
			return failure
		}
		return nil
	})
	if err := must(c.Subscribe(ctx, "orders/mail")).Run(ctx, handler); !errors.Is(err, failure) {
		t.Fatal(err)
	}
	refused := p.PublishAsync(request, m, nil)
	spans := recorder.Ended()
	if refused == nil || len(spans) != 7 || spans[6].Status().Code != codes.Error {
		t.Fatalf("%d spans, want 3 sent, 3 processed and 1 refused by the closed producer (%v)", len(spans), refused)
	}
	// A send ends with its response, and responses can arrive in any order.
	slices.SortStableFunc(spans[:3], func(a, b sdk.ReadOnlySpan) int { return a.StartTime().Compare(b.StartTime()) })
	for i, process := range spans[3:6] {
		failed := process.Status().Code == codes.Error
		if process.Parent().SpanID() != spans[i].SpanContext().SpanID() || failed != (i == 2) {
			t.Errorf("offset %d: parent %v, status %v", i, process.Parent().SpanID(), process.Status())
		}
	}
}

func TestSeparateTraces(t *testing.T) {
	provider := sdk.NewTracerProvider()
	ctx, root := provider.Tracer("test").Start(t.Context(), "main")
	full := map[string]string{}
	for i := range 64 {
		full[fmt.Sprint("a", i)] = ""
	}
	tracer := oteltapedeck.New(oteltapedeck.Config{TracerProvider: provider})
	replay := oteltapedeck.New(oteltapedeck.Config{TracerProvider: provider, NewRoot: true})
	for name, c := range map[string]struct {
		tracer  *oteltapedeck.Tracer
		message *client.Message
		links   int
	}{
		"untraced":        {tracer, &client.Message{}, 0},
		"malformed":       {tracer, &client.Message{Attributes: map[string]string{"traceparent": "00-x"}}, 0},
		"attribute limit": {tracer, tracer.Inject(ctx, &client.Message{Attributes: full}), 0},
		"new root":        {replay, tracer.Inject(ctx, &client.Message{}), 1},
	} {
		_, span := c.tracer.Start(ctx, "orders/mail", c.message)
		links := span.(sdk.ReadOnlySpan).Links()
		if span.SpanContext().TraceID() == root.SpanContext().TraceID() || len(links) != c.links {
			t.Errorf("%s: want a new trace with %d links, got %v with %v", name, c.links, span.SpanContext(), links)
		}
	}
}

func TestPlainClientDoesNotLinkOpenTelemetry(t *testing.T) {
	deps := string(must(exec.CommandContext(t.Context(), "go", "list", "-deps", "..").Output()))
	if !strings.Contains(deps, "tapedeck/client\n") || strings.Contains(deps, "opentelemetry") {
		t.Errorf("dependencies of the client:\n%s", deps)
	}
}

func TestInjectKeepsMessagesValid(t *testing.T) {
	ctx, _ := sdk.NewTracerProvider().Tracer("test").Start(t.Context(), "main")
	for count, want := range map[int]int{63: 64, 64: 64, 65: 66, 99: 100, 100: 100} {
		m := &client.Message{Attributes: map[string]string{}}
		for i := range count {
			m.Attributes[fmt.Sprint("a", i)] = ""
		}
		if got := len(oteltapedeck.New(oteltapedeck.Config{}).Inject(ctx, m).Attributes); got != want {
			t.Errorf("%d attributes became %d, want %d", count, got, want)
		}
	}
}
