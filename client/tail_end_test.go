package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

func TestTailReadsTheLastMessagesAndStopsThroughAFault(t *testing.T) {
	apptest.Run(t, apptest.Options{Seeds: 1}, func(t *testing.T, cluster *apptest.Cluster) {
		c := clientWith(t, cluster.ClientConfig())
		cluster.CreateTopic("orders", 5)
		publish := func(from, to int) {
			for n := from; n < to; n++ {
				cluster.Publish("orders", fmt.Sprint(n%3), fmt.Sprint(n))
				time.Sleep(time.Millisecond) // in simulated time
			}
		}
		publish(10, 30)
		tail := openTail(t, c,
			&tapedeckv1.TailRequest{Start: &tapedeckv1.TailRequest_Last{Last: 4}, StopAtEnd: true, MaxMessages: 1})
		saved := resumed(tail) // before the search is over
		publish(30, 33)
		var got []string
		for range 3 { // the second loop resumes, and the third yields nothing
			for m, err := range tail.Messages(within(t, time.Minute)) {
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, string(m.Payload))
				if len(got) == 1 {
					cluster.Crash("n1")
					break
				}
			}
		}
		if slices.Sort(got); !slices.Equal(got, []string{"26", "27", "28", "29"}) {
			t.Errorf("got %v", got)
		}

		tail = openTail(t, c, saved)
		count := 0
		var countsWhenCaughtUp []int
		tail.OnCaughtUp = func() { countsWhenCaughtUp = append(countsWhenCaughtUp, count) }
		for range 2 {
			for _, err := range tail.Messages(within(t, 10*time.Second)) {
				if err != nil {
					t.Fatal(err)
				}
				count++
			}
			publish(33, 34)
		}
		if count != 8 || !slices.Equal(countsWhenCaughtUp, []int{7}) {
			t.Errorf("got %d messages, and caught up after %v", count, countsWhenCaughtUp)
		}

		tail = openTail(t, c, &tapedeckv1.TailRequest{StopAtEnd: true})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := lastError(ctx, tail); !errors.Is(err, context.Canceled) {
			t.Errorf("a loop that ends early got %v", err)
		}
	})
}

func lastError(ctx context.Context, tail *client.Tail) (last error) {
	for _, err := range tail.Messages(ctx) {
		last = err
	}
	return last
}
