// Package oteltapedeck carries OpenTelemetry traces from publishers to message handlers.
//
// It stores W3C trace context in the message attributes traceparent and tracestate, so clients in
// other languages can take part. Programs that import only package client do not link OpenTelemetry.
//
//	tracer := oteltapedeck.New(oteltapedeck.Config{}) // uses the global TracerProvider
//
//	producer, err := tracer.NewProducer(ctx, c, "orders")
//	result, err := producer.Publish(ctx, message) // span "send orders"
//
//	err = subscriber.Run(ctx, tracer.Handler("orders/mail", handle)) // child span "process orders"
//
// If you read with Messages or Fetch instead of a handler, call Start for each message.
package oteltapedeck

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/model"
)

// Config configures a Tracer. The zero value is valid.
type Config struct {
	// TracerProvider defaults to the global provider.
	TracerProvider trace.TracerProvider
	// Propagator defaults to W3C trace context without baggage, because attributes are stored with the message.
	Propagator propagation.TextMapPropagator
	// NewRoot starts a new trace for each delivery, linked to the publisher's span. Use it for
	// replays, whose original traces ended long ago.
	NewRoot bool
}

// Tracer instruments producers and handlers. It is safe for concurrent use.
type Tracer struct {
	cfg    Config
	tracer trace.Tracer
}

// New returns a Tracer.
func New(cfg Config) *Tracer {
	if cfg.TracerProvider == nil {
		cfg.TracerProvider = otel.GetTracerProvider()
	}
	if cfg.Propagator == nil {
		cfg.Propagator = propagation.TraceContext{}
	}
	return &Tracer{cfg, cfg.TracerProvider.Tracer("github.com/tapedeck/tapedeck/client/oteltapedeck")}
}

// Inject returns a shallow copy of m with the trace context of ctx in place of any earlier one.
// It returns m itself if ctx has no trace context or m has no room for more attributes.
func (t *Tracer) Inject(ctx context.Context, m *client.Message) *client.Message {
	added := propagation.MapCarrier{}
	if t.cfg.Propagator.Inject(ctx, added); len(added) == 0 || m == nil {
		return m
	}
	out := *m
	out.Attributes = make(map[string]string, len(m.Attributes)+len(added))
	maps.Copy(out.Attributes, m.Attributes)
	for _, field := range t.cfg.Propagator.Fields() {
		delete(out.Attributes, field)
	}
	limit := model.MaxAttributes
	if len(m.Attributes) > limit {
		limit = model.MaxLargeAttributes // only a topic with large messages accepts m
	}
	if maps.Copy(out.Attributes, added); len(out.Attributes) > limit {
		trace.SpanFromContext(ctx).AddEvent("trace context omitted: too many message attributes")
		return m
	}
	return &out
}

// Start starts the span for processing a received message. The caller must end it.
func (t *Tracer) Start(ctx context.Context, subscription string, m *client.Message) (context.Context, trace.Span) {
	// Without this reset, untraced messages would all join the trace that started the subscriber.
	ctx = trace.ContextWithSpanContext(ctx, trace.SpanContext{})
	ctx = t.cfg.Propagator.Extract(ctx, propagation.MapCarrier(m.Attributes))
	options := []trace.SpanStartOption{
		trace.WithSpanKind(trace.SpanKindConsumer), operation("process", m.Topic),
		trace.WithLinks(trace.LinkFromContext(ctx)),
		trace.WithAttributes(position(m.Partition, m.Offset)...),
		trace.WithAttributes(attribute.String("messaging.destination.subscription.name", subscription),
			attribute.Int64("messaging.tapedeck.delivery_attempt", int64(m.Attempt))),
	}
	if t.cfg.NewRoot {
		options = append(options, trace.WithNewRoot())
	}
	return t.tracer.Start(ctx, "process "+m.Topic, options...)
}

// Handler is the argument of [client.Subscriber.Run].
type Handler = func(context.Context, *client.Message) error

// Handler returns a handler that runs next in a span.
func (t *Tracer) Handler(subscription string, next Handler) Handler {
	return func(ctx context.Context, m *client.Message) error {
		ctx, span := t.Start(ctx, subscription, m)
		defer span.End()
		err := next(ctx, m)
		recordError(span, err)
		return err
	}
}

// Producer records a span for each message, from the call until the acknowledgment.
type Producer struct {
	*client.Producer
	tracer *Tracer
	topic  string
}

// NewProducer is [client.Client.NewProducer] with tracing.
func (t *Tracer) NewProducer(ctx context.Context, c *client.Client, topic string, opts ...client.ProducerOption,
) (*Producer, error) {
	p, err := c.NewProducer(ctx, topic, opts...)
	if err != nil {
		return nil, err
	}
	return &Producer{p, t, topic}, nil
}

// Publish is [client.Producer.Publish] with tracing.
func (p *Producer) Publish(ctx context.Context, m *client.Message) (client.Result, error) {
	ctx, span := p.start(ctx)
	result, err := p.Producer.Publish(ctx, p.tracer.Inject(ctx, m))
	endSend(span, result, err)
	return result, err
}

// PublishAsync is [client.Producer.PublishAsync] with tracing.
func (p *Producer) PublishAsync(ctx context.Context, m *client.Message, then func(client.Result, error)) error {
	return p.async(ctx, m, then, p.Producer.PublishAsync)
}

// PublishTo is [client.Producer.PublishTo] with tracing.
func (p *Producer) PublishTo(ctx context.Context, partition uint32, m *client.Message, then func(client.Result, error),
) error {
	return p.async(ctx, m, then, func(ctx context.Context, m *client.Message, then callback) error {
		return p.Producer.PublishTo(ctx, partition, m, then)
	})
}

type callback = func(client.Result, error)

func (p *Producer) async(ctx context.Context, m *client.Message, then callback,
	publish func(context.Context, *client.Message, callback) error,
) error {
	ctx, span := p.start(ctx)
	err := publish(ctx, p.tracer.Inject(ctx, m), func(result client.Result, err error) {
		endSend(span, result, err)
		if then != nil {
			then(result, err)
		}
	})
	if err != nil {
		endSend(span, client.Result{}, err)
	}
	return err
}

func (p *Producer) start(ctx context.Context) (context.Context, trace.Span) {
	return p.tracer.tracer.Start(ctx, "send "+p.topic,
		trace.WithSpanKind(trace.SpanKindProducer), operation("send", p.topic))
}

func endSend(span trace.Span, result client.Result, err error) {
	if err == nil {
		span.SetAttributes(position(result.Partition, result.Offset)...)
	}
	recordError(span, err)
	span.End()
}

func recordError(span trace.Span, err error) {
	if err == nil {
		return
	}
	kind := fmt.Sprintf("%T", err)
	if e, ok := errors.AsType[*client.Error](err); ok {
		kind = e.Code.String()
	}
	span.SetAttributes(attribute.String("error.type", kind))
	span.SetStatus(codes.Error, err.Error())
}

func operation(name, topic string) trace.SpanStartOption {
	return trace.WithAttributes(
		attribute.String("messaging.system", "tapedeck"), attribute.String("messaging.destination.name", topic),
		attribute.String("messaging.operation.name", name), attribute.String("messaging.operation.type", name))
}

func position(partition uint32, offset uint64) []attribute.KeyValue {
	return []attribute.KeyValue{
		attribute.String("messaging.destination.partition.id", strconv.FormatUint(uint64(partition), 10)),
		attribute.Int64("messaging.tapedeck.offset", int64(offset)),
	}
}
