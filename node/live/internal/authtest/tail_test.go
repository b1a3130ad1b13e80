package authtest

import (
	"context"
	"strings"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

func TestTailFollowsQuotaAndPermission(t *testing.T) {
	c := start(t, 1)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	// The publish permission keeps the topic visible.
	token := c.token("alice", "consume t", "publish t")
	check(t, c.admin.SetQuota(ctx, &tapedeckv1.Quota{Principal: "alice", ConsumeBytesPerSecond: 1}), success)
	tail := must(c.client(client.Config{Token: token}).Tail(ctx, &tapedeckv1.TailRequest{Topic: "t"}))
	tail.OnTrouble = func(err error) { t.Log(err) }
	metrics := func() string {
		return must(c.client(client.Config{Token: monitorToken}).Metrics(ctx, c.Addresses()[0]))
	}
	// The stream that has found the start could otherwise read a message, and use up the quota of the next one.
	eventually(t, "the first stream has ended", func() bool {
		return strings.Contains(metrics(), `tapedeck_tail_streams{node="n1"} 0`)
	})
	for range 2 {
		must(c.caller(0, token, "").call("Publish", `{"topic":"t","messages":[{"payload":"`+strings.Repeat("A", 4000)+`"}]}`))
	}
	var last error
	for m, err := range tail.Messages(ctx) {
		last = err
		switch {
		case err != nil:
		case m.Offset == 0:
			eventually(t, "the second read is throttled", func() bool {
				text := metrics()
				return !strings.Contains(text, `"consume_quota"} 0`) && strings.Contains(text, `tapedeck_tail_streams{node="n1"} 1`)
			})
			check(t, c.admin.DeleteQuota(ctx, "alice"), success)
		default:
			check(t, c.admin.RevokePermission(ctx, rule("alice", "consume t")), success)
		}
	}
	check(t, last, denied)
}
