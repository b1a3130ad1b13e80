//go:build integration

// Package replay runs franz-go under faults in virtual time. It needs tapedeck-sim test, or the build tag
// synctests: the producer holds a mutex while it waits for its ID, which stops the clock under plain go test.
package replay

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tapedeck/tapedeck/sim/apptest"
)

func TestFranzGo(t *testing.T) {
	const count, keys = 300, 4
	apptest.Run(t, apptest.Options{Kafka: true}, func(t *testing.T, c *apptest.Cluster) {
		ctx, cfg := c.Context(), c.ClientConfig()
		cl, err := kgo.NewClient(kgo.SeedBrokers(apptest.KafkaBrokers(cfg)...), kgo.Dialer(cfg.Dial),
			kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableClientMetrics())
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		if _, err := kadm.NewClient(cl).CreateTopic(ctx, 3, 3, nil, "orders"); err != nil {
			t.Fatal(err)
		}

		c.StartFaults()
		for n := range count {
			cl.Produce(ctx, &kgo.Record{Topic: "orders", Key: []byte{byte(n % keys)}, Value: fmt.Append(nil, n)},
				func(_ *kgo.Record, err error) {
					if err != nil {
						t.Errorf("produce %d: %v", n, err)
					}
				})
			time.Sleep(100 * time.Millisecond)
		}
		c.Heal()

		var seen [keys]int
		for received := 0; received < count; {
			fetches := cl.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			for _, r := range fetches.Records() {
				key := int(r.Key[0])
				if want := fmt.Sprint(seen[key]*keys + key); string(r.Value) != want {
					t.Fatalf("key %d: got record %s, want %s", key, r.Value, want)
				}
				seen[key]++
				received++
			}
		}
		if err := cl.Flush(ctx); err != nil {
			t.Fatal(err)
		}
	})
}
