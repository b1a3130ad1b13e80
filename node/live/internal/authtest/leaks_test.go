package authtest

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"connectrpc.com/connect/v2"
	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/encoding/protojson"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/node/live"
)

func TestARawPullHoldsNoFilteredMessage(t *testing.T) {
	c := start(t, 1)
	c.caller(0, adminToken, "").expect(t, success, "CreateSubscription",
		`{"topic":"t","name":"own","filter":"attributes.tenant == \"0\""}`)
	var messages []batch.Message
	for i := range 20 {
		messages = append(messages, batch.Message{Payload: bytes.Repeat([]byte("x"), 1000),
			Attributes: []batch.Attribute{{Name: "tenant", Value: fmt.Sprint(i % 2)}}})
	}
	publishCompressed(t, c, messages)
	var response tapedeckv1.PullResponse
	text := c.user("u", "consume t/own").expect(t, success, "Pull", `{"subscription":"t/own","rawBatches":true}`)
	check(t, protojson.Unmarshal([]byte(text), &response), success)
	if len(response.GetRanges()) != 10 {
		t.Fatalf("got %d ranges", len(response.GetRanges()))
	}
	for _, r := range response.GetRanges() {
		if v := must(batch.Parse(r.GetRun())); v.Count() != 1 || v.Base()%2 != 0 {
			t.Errorf("offsets [%d, %d) are sent to deliver offset %d", v.Base(), v.Next(), r.GetFrom())
		}
	}
}

func publishCompressed(t *testing.T, c *cluster, messages []batch.Message) {
	t.Helper()
	encoded := batch.Encode(messages, batch.Options{Compression: batch.S2,
		Pack: func(dst, raw []byte) []byte { return append(dst, s2.Encode(nil, raw)...) }})
	request := must(protojson.Marshal(&tapedeckv1.PublishBatchRequest{Topic: "t", Batch: encoded}))
	c.caller(0, adminToken, "").expect(t, success, "PublishBatch", "%s", request)
}

func TestDeadLetterSourcesFollowPermissions(t *testing.T) {
	c := start(t, 1)
	c.topics("hidden", "own")
	for _, source := range []string{"hidden", "own"} {
		c.caller(0, adminToken, "").expect(t, success, "CreateSubscription", deadLettered, source, "t")
	}
	cl := c.client(client.Config{Token: c.token("u", "consume t", "publish own")})
	got := must(cl.GetTopic(t.Context(), &tapedeckv1.GetTopicRequest{Topic: "t"})).GetDeadLetterSources()
	if fmt.Sprint(got) != "[own]" {
		t.Errorf("got the sources %v", got)
	}
}

func TestErrorsAreShortAndHaveNoControlCharacters(t *testing.T) {
	c := start(t, 1)
	admin, huge := c.caller(0, adminToken, ""), strings.Repeat("x", 12e6)
	admin.expect(t, success, "CreateSubscription", `{"topic":"t","name":"f","filter":"attributes.a == \"\u001b[2J\""}`)
	_, err := c.admin.CreateSubscription(t.Context(), &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "f"})
	if check(t, err, connect.CodeAlreadyExists); strings.Contains(err.Error(), "\x1b") {
		t.Errorf("%q has a control character", err)
	}
	u := c.user("nobody", "consume other") // without any rule, a large request is not decoded
	for _, body := range []string{`{"%s":1}`, `{"topic":"t","mode":"%s"}`, `{"topic":"t","ackDeadline":"%s"}`, `{%s}`} {
		text, err := u.call("CreateSubscription", fmt.Sprintf(body, huge))
		if check(t, err, connect.CodeInvalidArgument); len(text) > 1000 {
			t.Errorf("%s: the response has %d bytes", body, len(text))
		}
	}
}

func TestLogsOmitTheTokensOfFilesAndIssuers(t *testing.T) {
	var log logBuffer
	c := start(t, 1, func(cfg *live.Config) {
		cfg.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	u := c.user("u")
	for _, secret := range []string{adminToken, monitorToken, c.issuer.sign(nil)} {
		for _, who := range []caller{u, c.caller(0, adminToken, "")} {
			for _, name := range []string{"DeleteTopic", "GetTopic"} {
				if _, err := who.call(name, fmt.Sprintf(`{"topic":%q}`, secret)); err == nil {
					t.Fatalf("%s found a topic", name)
				}
			}
		}
		if text := log.String(); strings.Contains(text, secret) || !strings.Contains(text, "REDACTED") {
			t.Fatal(text)
		}
	}
}
