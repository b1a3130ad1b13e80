package authtest

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/net/callnet"
	"github.com/tapedeck/tapedeck/node/live"
)

// idleStream opens a stream that gets no messages, and returns a channel for its error.
func (c *cluster) idleStream(u caller, member string) <-chan error {
	ended := make(chan error, 1)
	ctx, cancel := context.WithCancel(c.t.Context())
	// The stream must end before its first empty response, which is due after 30 seconds.
	timeout := time.AfterFunc(25*time.Second, cancel)
	go func() {
		defer timeout.Stop()
		ended <- via(ctx, u.connect())(methods()["StreamPull"], `{"subscription":"t/s","member":"`+member+`"}`)
	}()
	admin := c.caller(0, adminToken, "")
	eventually(c.t, "the stream is open", func() bool {
		return strings.Contains(must(admin.call("GetSubscription", `{"subscription":"t/s"}`)), `"`+member)
	})
	return ended
}

func TestRevocationReachesOtherNodes(t *testing.T) {
	c := start(t, 3)
	alice, bob := c.caller(2, c.token("alice", "consume t"), ""), c.caller(1, c.token("bob", "consume t"), "")
	conn := must(tls.Dial("tcp", alice.address, alice.tls))
	defer func() { _ = conn.Close() }()
	res, err := callnet.AskUpgrade(conn, bufio.NewReader(conn), "https://"+alice.address+callnet.Path,
		"tapedeck-calls/1", alice.header)
	if err != nil || res.StatusCode != http.StatusSwitchingProtocols || res.Body.Close() != nil {
		t.Fatalf("upgrade: %v, %v", res, err)
	}
	alice.expect(t, denied, "GetCluster", `{"node":"n1"}`)
	c.caller(2, monitorToken, "").expect(t, success, "GetCluster", `{"node":"n1"}`)

	first, second := c.idleStream(alice, "first"), c.idleStream(bob, "second")
	c.revoke("alice")
	check(t, c.admin.RevokePermission(t.Context(), rule("bob", "consume t")), success)
	check(t, <-first, connect.CodeUnauthenticated)
	check(t, <-second, denied)
	check(t, conn.SetReadDeadline(time.Now().Add(time.Minute)), success)
	if _, err := io.ReadAll(conn); os.IsTimeout(err) {
		t.Error("the upgraded connection is still open")
	}

	c.grant("bob", "publish t")
	check(t, c.Restart("n1", "n2", "n3"), success)
	for token, want := range map[*caller]connect.Code{&alice: connect.CodeUnauthenticated, &bob: success} {
		cl := c.client(client.Config{Token: strings.TrimPrefix(token.header.Get("Authorization"), "Bearer ")})
		check(t, errorOf(cl.GetTopic(t.Context(), &tapedeckv1.GetTopicRequest{Topic: "t"})), want)
	}
}

func TestNodeWithoutQuorumStopsTrustingItsPolicy(t *testing.T) {
	c := start(t, 3, func(cfg *live.Config) { cfg.Auth.MaxLag = time.Second })
	u := c.user("alice", "monitor")
	u.expect(t, success, "GetCluster", `{"identityOnly":true}`)
	check(t, c.Kill("n2"), success)
	check(t, c.Kill("n3"), success)
	eventually(t, "the node refuses the token", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		return codeOf(via(ctx, u.connect())(methods()["GetCluster"], `{"identityOnly":true}`)) == connect.CodeUnavailable
	})
	c.caller(0, adminToken, "").expect(t, success, "GetCluster", `{"identityOnly":true}`)
}

func TestTokenFilesRotateWithoutRestart(t *testing.T) {
	c := start(t, 1)
	const next = adminToken + "-next"
	cl := c.client(client.Config{TokenFile: c.config.AdminTokenFile})
	old := via(t.Context(), c.caller(0, adminToken, "").upgraded())
	check(t, old(methods()["ListTopics"], "{}"), success)
	check(t, os.WriteFile(c.config.AdminTokenFile, []byte("\ufeff# rotated\r\n"+next+"\r\n"), 0o600), success)
	eventually(t, "the old token fails", func() bool {
		return codeOf(old(methods()["ListTopics"], "{}")) == connect.CodeUnauthenticated
	})
	eventually(t, "the client has the new token", func() bool { return errorOf(cl.WhoAmI(t.Context())) == nil })
	check(t, os.WriteFile(c.config.AdminTokenFile, []byte("too short\n"+next), 0o600), success)
	eventually(t, "the node warns", func() bool { return strings.Contains(c.log.String(), "cannot reload a token file") })
	check(t, errorOf(cl.WhoAmI(t.Context())), success)
}

func TestClientsOutliveTheirTokens(t *testing.T) {
	c := start(t, 1)
	var current atomic.Value
	current.Store(c.token("app", "publish t", "consume t"))
	cl := c.client(client.Config{
		TokenSource: func(context.Context) (string, error) { return current.Load().(string), nil },
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	producer := must(cl.NewProducer(ctx, "t"))
	must(producer.Publish(ctx, &client.Message{}))
	var next uint64
	for m, err := range must(cl.Subscribe(ctx, "t/s")).Messages(ctx) {
		check(t, err, success)
		if m.Ack(); m.Offset < next {
			continue
		}
		if next++; next == 4 {
			break
		}
		id := must(cl.WhoAmI(ctx)).GetTokenId()
		current.Store(c.token("app"))
		check(t, c.admin.RevokeToken(ctx, id), success)
		must(producer.Publish(ctx, &client.Message{}))
	}
	if err := producer.Close(ctx); err != nil || next != 4 {
		t.Errorf("received %d of 4 messages (%v)", next, err)
	}
}
