package churn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// CostBurst sends many amplifying requests at once. It may create the topic.
type CostBurst struct {
	Name string
	Send func(ctx context.Context, topic string) error
}

// Bursts returns all of them.
func (t *CostTarget) Bursts() []CostBurst {
	return []CostBurst{
		{"long-headers", t.stallHeaders("X: " + strings.Repeat("x", 1_000_000) + "\r\n")},
		{"short-headers", t.stallHeaders(shortHeaders())},
		{"denied-json", t.relaxedJSON(t.DeniedToken)},
		{"relaxed-json", t.relaxedJSON(t.Token)},
		{"field-masks", t.fieldMasks},
		{"configs", t.describeConfigs},
		{"denied-session", t.deniedSession(10)},
	}
}

// shortHeaders are within the limit, and take twenty times their size once they are parsed.
func shortHeaders() string {
	var lines strings.Builder
	for i := range 4500 {
		fmt.Fprintf(&lines, "%x:\r\n", i)
	}
	return lines.String()
}

// stallHeaders sends headers without a credential on 384 connections. Half of them then lack their body, and the
// others the end of their headers. The node may close them.
func (t *CostTarget) stallHeaders(headers string) func(context.Context, string) error {
	start := []byte("POST /v1/topics/t/publish HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000\r\n" + headers)
	return func(ctx context.Context, _ string) error {
		const spacing, stall = time.Millisecond, time.Second
		var connected atomic.Bool
		err := together(384, func(i int) error {
			time.Sleep(time.Duration(i) * spacing)
			conn, err := t.Dial(ctx, "tcp", t.Address)
			if err != nil {
				return err
			}
			defer func() { _ = conn.Close() }()
			connected.Store(true)
			_, _ = conn.Write(start)
			if i%2 == 0 {
				_, _ = io.WriteString(conn, "\r\n")
			}
			time.Sleep(stall)
			return nil
		})
		if connected.Load() {
			return nil // the node can also close a connection during its TLS handshake
		}
		return err
	}
}

// relaxedJSON sends 300 malformed bodies of 60 KB to the Pub/Sub API, which accepts more than standard JSON.
func (t *CostTarget) relaxedJSON(token string) func(context.Context, string) error {
	body := "{" + strings.Repeat(",", 60_000)
	return func(ctx context.Context, topic string) error {
		return t.refused(ctx, 300, token, "/v1/projects/p/topics/"+topic+":publish", body)
	}
}

// fieldMasks sends masks of two million paths.
func (t *CostTarget) fieldMasks(ctx context.Context, _ string) error {
	body := `{"updateMask":"` + strings.Repeat("a,", 2_000_000) + `a"}`
	return t.refused(ctx, 4, t.Token, "/google.pubsub.v1.Publisher/UpdateTopic", body)
}

// refused sends a request count times at once. A node may close a connection beyond its limit.
func (t *CostTarget) refused(ctx context.Context, count int, token, path, body string) error {
	statuses := make([]int, count)
	_ = together(count, func(i int) (err error) {
		statuses[i], _, err = t.post(ctx, token, path, body)
		return err
	})
	isRefusal := func(status int) bool { return status == http.StatusBadRequest || status == http.StatusForbidden }
	if slices.Contains(statuses, http.StatusOK) || !slices.ContainsFunc(statuses, isRefusal) {
		return fmt.Errorf("got the statuses %v", slices.Compact(slices.Sorted(slices.Values(statuses))))
	}
	return nil
}

// describeConfigs sends twelve requests that each name one topic 10,000 times.
func (t *CostTarget) describeConfigs(ctx context.Context, topic string) error {
	if err := t.createTopic(ctx, topic); err != nil {
		return err
	}
	resource := []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}}
	req := &kmsg.DescribeConfigsRequest{Version: 4, Resources: slices.Repeat(resource, 10_000)}
	return together(12, func(int) error {
		return t.withKafka(ctx, t.Token, func(conn *kafkatest.Conn) error {
			if _, err := conn.Send(req); err != nil {
				return err
			}
			_ = conn.SetReadDeadline(time.Time{}) // the responses are built one at a time; ctx limits the wait
			// Decoding the response would take more memory than the node does.
			_, err := io.CopyN(io.Discard, conn, 1<<20)
			return err
		})
	})
}

// deniedSession opens a fetch session of 4,000 denied topics, and continues it count times.
func (t *CostTarget) deniedSession(count int) func(context.Context, string) error {
	const topics = 4000
	return func(ctx context.Context, _ string) error {
		req := &kmsg.FetchRequest{Version: 11, MinBytes: 1, MaxBytes: 1 << 20}
		for i := range topics {
			req.Topics = append(req.Topics, kafkatest.Fetch(fmt.Sprint("t", i), 0).Topics...)
		}
		return t.withKafka(ctx, t.DeniedToken, func(conn *kafkatest.Conn) error {
			for range 1 + count {
				resp, err := conn.Call(req)
				if err != nil {
					return err
				}
				fetched := resp.(*kmsg.FetchResponse)
				if fetched.SessionID == 0 || len(fetched.Topics) != topics {
					return errors.New("want a session, and an error for each of its topics")
				}
				req.SessionID, req.SessionEpoch, req.Topics = fetched.SessionID, req.SessionEpoch+1, nil
			}
			return nil
		})
	}
}
