//go:build integration

package kafkaclients

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestIntegrationEcosystemSpring follows failing records through the topics that @RetryableTopic creates.
func TestIntegrationEcosystemSpring(t *testing.T) {
	c := start(t, false)
	c.createTopic("orders", 1)
	c.createTopic("calls", 1)
	for _, order := range []string{"first", "poison", "flaky", "last"} {
		check(t, c.franz().ProduceSync(c.context(), &kgo.Record{Topic: "orders", Value: []byte(order)}).FirstErr())
	}
	app := c.startJVM(c.compileJava("testdata/spring"), "-Dbrokers="+c.bootstrap(), "Orders")

	admin := kadm.NewClient(c.franz())
	for _, want := range []struct {
		group, topic string
		offset       int64
	}{{"shop", "orders", 4}, {"shop-retry", "orders-retry", 3}, {"shop-dlt", "orders-dlt", 1}} {
		c.eventually(app.running, func() error {
			committed, _ := must(admin.FetchOffsets(app.running, want.group)).Lookup(want.topic, 0)
			if committed.At != want.offset {
				return fmt.Errorf("the group %s is at offset %d, want %d", want.group, committed.At, want.offset)
			}
			return nil
		})
	}
	app.stop()

	calls, _ := c.readToEnd("calls")
	want := updates{"first": {"orders"}, "last": {"orders"}, "flaky": {"orders", "orders-retry"},
		"poison": {"orders", "orders-retry", "orders-retry", "orders-dlt"}}
	if got := updatesOf(calls); !maps.EqualFunc(got, want, slices.Equal) {
		t.Errorf("the listener was called for\n%v, want\n%v", got, want)
	}

	headers := map[string][]string{}
	for _, h := range c.consume("orders-dlt", 1)[0].Headers {
		headers[h.Key] = append(headers[h.Key], string(h.Value))
	}
	if attempts := headers["retry_topic-attempts"]; len(attempts) != 3 {
		t.Errorf("the dead letter has the attempts %q, want a header for each of three", attempts)
	}
	traces := headers["kafka_exception-stacktrace"]
	if len(traces) != 1 || len(traces[0]) < 40_000 {
		t.Fatalf("want one stack trace of at least 40 KB, got the headers %.200q", headers)
	}
	contains(t, traces[0], "the order is invalid")
	t.Logf("the stack trace has %d bytes", len(traces[0]))
}
