package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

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

func TestTailRefusesANodeThatIgnoresItsOptions(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		first, _ := proto.Marshal(&tapedeckv1.TailResponse{TopicId: 1}) // as from release 0.5.0
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		_, _ = w.Write(append([]byte{0, 0, 0, 0, byte(len(first))}, first...))
	}))
	t.Cleanup(node.Close)
	c := newClient(t, node.URL)
	expectRefusal := func(err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "older release, which cannot find the last messages or the end") {
			t.Errorf("got %v", err)
		}
	}
	for _, r := range []*tapedeckv1.TailRequest{
		{StopAtEnd: true},
		{Start: &tapedeckv1.TailRequest_Last{Last: 1}},
		{Start: &tapedeckv1.TailRequest_Cursor{Cursor: &tapedeckv1.TailCursor{Last: 1}}},
	} {
		_, err := c.Tail(t.Context(), r)
		expectRefusal(err)
	}
	tail := openTail(t, c, &tapedeckv1.TailRequest{})
	tail.OnCaughtUp = func() { t.Error("caught up") }
	expectRefusal(lastError(within(t, time.Minute), tail))
}
