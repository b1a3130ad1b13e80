package authtest

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

func TestAlarmsNeedMonitorAndQuoteErrorsOnlyToConsumers(t *testing.T) {
	const quote, everything = "card 4111", `{"alarmScope":"ALARM_SCOPE_ALL"}`
	c := start(t, 1)
	worker := c.user("worker", "consume t", "manage *")
	must(c.user("shop", "publish t").call("Publish", `{"topic":"t","messages":[{},{}]}`))
	must(c.admin.CreateSubscription(t.Context(), &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "one",
		StuckAfter: durationpb.New(time.Second), MaxBackoff: durationpb.New(100 * time.Millisecond)}))
	failOnce := func() {
		var pulled tapedeckv1.PullResponse
		text := must(worker.call("Pull", `{"subscription":"t/one","member":"m","maxMessages":1}`))
		check(t, protojson.Unmarshal([]byte(text), &pulled), success)
		for _, m := range pulled.GetMessages() {
			offsets := &tapedeckv1.DeliveredOffsets{Offsets: []uint64{m.GetOffset()}, Deliveries: []uint64{m.GetDelivery()}}
			must(worker.call("Nack", protojson.Format(&tapedeckv1.NackRequest{Subscription: "t/one", Member: "m",
				Error: quote, Generation: pulled.GetGeneration(), Offsets: []*tapedeckv1.DeliveredOffsets{offsets}})))
		}
	}
	consumingMonitor := c.user("owner", "monitor", "consume t/one")
	eventually(t, "an alarm quotes the error", func() bool {
		failOnce()
		return strings.Contains(must(consumingMonitor.call("GetCluster", everything)), quote)
	})

	for name, u := range map[string]caller{"token": c.caller(0, monitorToken, ""), "rule": c.user("watcher", "monitor")} {
		_, text, err := u.request(http.MethodGet, "/v1/cluster?alarmScope=ALARM_SCOPE_ALL", "")
		check(t, err, success)
		if strings.Contains(text, quote) || !strings.Contains(text, `"t/one"`) || strings.Contains(text, "be checked") {
			t.Errorf("the monitor by %s sees %s", name, text)
		}
	}
	worker.expect(t, connect.CodePermissionDenied, "GetCluster", everything)
	// Every principal may ask for the identity.
	worker.expect(t, connect.CodeInvalidArgument, "GetCluster", `{"alarmScope":"ALARM_SCOPE_ALL","identityOnly":true}`)
	consumingMonitor.expect(t, connect.CodeInvalidArgument, "GetCluster", `{"alarmScope":9}`)
}
