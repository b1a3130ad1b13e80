package authtest

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

func TestQuotas(t *testing.T) {
	c := start(t, 1)
	token := c.token("alice", "publish t", "consume t")
	alice, bob := c.caller(0, token, ""), c.user("bob", "publish t", "consume t")
	check(t, c.admin.SetQuota(t.Context(),
		&tapedeckv1.Quota{Principal: "*", PublishBytesPerSecond: 1, ConsumeBytesPerSecond: 1}), success)
	throttled := func(u caller, name, request string) {
		t.Helper()
		text := u.expect(t, connect.CodeResourceExhausted, name, "%s", request)
		if !strings.Contains(text, "THROTTLED") || !strings.Contains(text, "_quota") || !strings.Contains(text, "RetryInfo") {
			t.Errorf("no reason or retry hint: %s", text)
		}
	}
	publish := `{"topic":"t","messages":[{"payload":"` + strings.Repeat("A", 4000) + `"}]}`
	for _, u := range []caller{alice, bob} { // each principal has its own bucket
		must(u.call("Publish", publish))
		throttled(u, "PublishBatch", methodRules["PublishBatch"].request)
	}
	if log := c.log.String(); !strings.Contains(log, "throttled a publisher") || !strings.Contains(log, "principal=bob") {
		t.Errorf("the log does not name the throttled publishers: %s", log)
	}
	must(alice.call("Fetch", `{"topic":"t"}`))
	throttled(alice, "Pull", `{"subscription":"t/s"}`)
	must(bob.call("Pull", `{"subscription":"t/s"}`))
	throttled(bob, "Fetch", `{"topic":"t"}`)

	check(t, c.admin.SetQuota(t.Context(), &tapedeckv1.Quota{Principal: "alice", Connections: 1}), success)
	ended := c.idleStream(alice, "busy") // bob owns the only partition
	second := c.caller(0, token, "")
	throttled(second, "Publish", publish)
	c.revoke("alice")
	check(t, <-ended, connect.CodeUnauthenticated)
	alice.transport.CloseIdleConnections()
	second = c.user("alice")
	eventually(t, "the connection is released", func() bool { return errorOf(second.call("Publish", publish)) == nil })

	metrics := must(c.client(client.Config{Token: monitorToken}).Metrics(t.Context(), c.Addresses()[0]))
	if !strings.Contains(metrics, `"publish_quota"} 2`) || !strings.Contains(metrics, `"consume_quota"} 2`) ||
		strings.Contains(metrics, `"connection_quota"} 0`) {
		t.Error("tapedeck_auth_refusals_total does not count the refusals")
	}
}

func TestBodyIsNotRequestedBeforeAuthentication(t *testing.T) {
	u := start(t, 1).caller(0, "", "")
	conn := must(tls.Dial("tcp", u.address, u.tls))
	defer func() { _ = conn.Close() }()
	must(fmt.Fprintf(conn, "POST /v1/topics/t/publish HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\n"+
		"Content-Length: 8000000\r\nExpect: 100-continue\r\n\r\n", u.address))
	if line := must(bufio.NewReader(conn).ReadString('\n')); !strings.Contains(line, "401") {
		t.Errorf("got %q", line)
	}
}

func TestAuditLog(t *testing.T) {
	c := start(t, 1)
	secret, jwt := c.token("alice", "manage t"), c.issuer.sign(claims{"aud": "other"})
	alice, admin := c.caller(0, secret, ""), c.caller(0, adminToken, "")
	alice.expect(t, denied, "Publish", `{"topic":"t","messages":[{"attributes":{"private":"private"}}]}`)
	alice.expect(t, denied, "DeleteTopic", `{"topic":%q}`, secret)
	alice.expect(t, success, "UpdateSubscription", `{"subscription":"t/s","filter":"attributes.a == \"private\""}`)
	alice.expect(t, connect.CodeAlreadyExists, "CreateSubscription", `{"topic":"t","name":"s"}`)
	admin.expect(t, connect.CodeInvalidArgument, "RevokeToken", `{"id":%q}`, adminToken)
	c.caller(0, jwt, "").expect(t, connect.CodeUnauthenticated, "WhoAmI", "{}")
	_, _, _ = c.caller(0, "", "").request(http.MethodGet, "/v1/topics?token="+adminToken, "")
	eventually(t, "denials are suppressed", func() bool {
		for range 5 {
			alice.expect(t, denied, "ListTokens", "{}")
		}
		return strings.Contains(c.log.String(), "event=denied principal=alice suppressed=")
	})
	alice.expect(t, success, "Seek", `{"subscription":"t/s","time":"2026-01-31T12:00:00.5Z"}`)
	log := c.log.String()
	for _, want := range []string{"event=change principal=file:admin remote=127.0.0.1:", "action=CreateToken",
		`action=GrantPermission detail="alice manage t"`, "event=denied principal=alice token_id=", "action=Publish",
		"event=unauthenticated", `action=Seek detail="Subscription=t/s To=2026-01-31T12:00:00.5Z"`} {
		if !strings.Contains(log, want) {
			t.Errorf("the log lacks %q", want)
		}
	}
	for _, private := range []string{secret, adminToken, strings.Split(jwt, ".")[2], "private"} {
		if strings.Contains(log, private) {
			t.Errorf("the log contains %q", private)
		}
	}
}

func TestThrottledResponseHasRetryAfter(t *testing.T) {
	c := start(t, 1)
	alice := c.user("alice", "publish t")
	check(t, c.admin.SetQuota(t.Context(), &tapedeckv1.Quota{Principal: "alice", PublishBytesPerSecond: 1}), success)
	body := `{"topic":"t","messages":[{"payload":"` + strings.Repeat("A", 4000) + `"}]}`
	must(alice.call("Publish", body))
	for _, path := range []string{"/v1/topics/t/publish", procedure(methods()["Publish"])} {
		req := must(http.NewRequest(http.MethodPost, "https://"+alice.address+path, strings.NewReader(body)))
		req.Header.Set("Content-Type", "application/json")
		res, err := alice.Do(req)
		check(t, err, success)
		_ = res.Body.Close()
		seconds, _ := strconv.Atoi(res.Header.Get("Retry-After"))
		if res.StatusCode != http.StatusTooManyRequests || seconds < 1 {
			t.Errorf("%s: %s, %v", path, res.Status, res.Header)
		}
	}
}

func TestJoinIsAudited(t *testing.T) {
	c := start(t, 1)
	must(c.Add())
	eventually(t, "n1 records the join", func() bool {
		return strings.Contains(c.log.String(), "node=n1 event=change principal=node:n2 action=JoinCluster")
	})
}
