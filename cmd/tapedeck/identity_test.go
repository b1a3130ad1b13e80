package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/nodecmd"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/journal"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

func listenOnFreePort(t *testing.T) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return listener
}

// startAdvertising starts one node for each advertised address and returns n1's real address.
func startAdvertising(t *testing.T, advertised []string) string {
	t.Helper()
	var peers []model.Node
	var listeners []net.Listener
	for i := range advertised {
		listeners = append(listeners, listenOnFreePort(t))
		peers = append(peers, model.Node{ID: model.NodeID(fmt.Sprint("n", i+1)), Address: listeners[i].Addr().String()})
	}
	for i, peer := range peers {
		n, err := nodecmd.StartNode(live.Config{
			ID: peer.ID, Peers: peers, Listener: listeners[i], Advertise: advertised[i], Log: slog.New(slog.DiscardHandler),
		}, t.TempDir(), journal.Own)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(n.Kill)
	}
	return peers[0].Address
}

// checkMessagesStayRemote publishes and consumes in a cluster whose advertised
// addresses lead to another cluster with the same topic.
func checkMessagesStayRemote(t *testing.T, remote, local shell) {
	t.Helper()
	for _, s := range []shell{remote, local} {
		s.ok("", "topic create orders --partitions 3 --replicas 1")
	}
	remote.ok(strings.Repeat("message\n", 20), "pub orders", "published 20 messages")
	for s, want := range map[shell]int{remote: 20, local: 0} {
		if got := strings.Count(s.ok("", "sub orders/check --create"), "\tmessage\n"); got != want {
			t.Errorf("the cluster at %s has %d messages, want %d", s.server, got, want)
		}
	}
}

func TestCommandsThroughOneForwardedAddress(t *testing.T) {
	addresses := livetest.Start(t, 3).Addresses()
	remote, local := shell{t, startAdvertising(t, addresses)}, shell{t, addresses[0]}
	remote.ok("", "cluster wait", "complete: 3 nodes")
	remote.ok("", "cluster status", addresses...)
	checkMessagesStayRemote(t, remote, local)
	remote.ok("", "bench consume --messages 10 --warmup 1ms --duration 1ms --rounds 1", "not measuring the nodes")

	id := strings.TrimSpace(remote.ok("", "cluster id"))
	remote.ok("", "topic get orders --cluster-id "+id)
	local.fails("topic delete orders --cluster-id "+id, client.ReasonWrongCluster)
	local.fails("cluster wait --cluster-id "+id, client.ReasonWrongCluster)
	local.fails("topic list --cluster-id abc", "--cluster-id", "16 hexadecimal digits")
	local.ok("", "topic get orders")
}

func TestNoDirectUsesOnlyTheGivenAddress(t *testing.T) {
	advertised := listenOnFreePort(t)
	dialed := make(chan bool)
	go func() {
		_, err := advertised.Accept()
		dialed <- err == nil
	}()
	s := shell{t, startAdvertising(t, []string{advertised.Addr().String()})}
	for _, args := range []string{"cluster wait", "topic create t --replicas 1", "pub t", "sub t/s --create --max 1",
		"bench consume --topic t --replicas 1 --messages 10 --warmup 1ms --duration 1ms --rounds 1 --window 8"} {
		s.ok("message\n", args+" --no-direct")
	}
	if err := advertised.Close(); <-dialed || err != nil {
		t.Errorf("the advertised address was dialed (close: %v)", err)
	}
}

// checkClientRejectsReplacement connects a client, calls replace to put another
// cluster at the same address, and checks that the client does not use it.
func checkClientRejectsReplacement(t *testing.T, cfg client.Config, replace func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s := shell{t, cfg.Addresses[0]}
	cl, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	s.ok("", "topic create orders --replicas 1")
	producer, err := cl.NewProducer(ctx, "orders")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = producer.Close(ctx) }()
	publish := func() error {
		_, err := producer.Publish(ctx, &client.Message{Payload: []byte("message")})
		return err
	}
	if err := publish(); err != nil {
		t.Fatal(err)
	}
	replace()
	s.ok("", "topic create orders --replicas 1")
	failures := map[string]error{"publish": publish()}
	_, failures["admin call"] = cl.GetCluster(ctx)
	for _, err := range cl.StreamPull(ctx, &tapedeckv1.StreamPullRequest{Subscription: "orders/check"}) {
		failures["stream"] = err
	}
	for _, call := range []string{"publish", "admin call", "stream"} {
		if e, ok := errors.AsType[*client.Error](failures[call]); !ok || e.Reason != client.ReasonWrongCluster {
			t.Errorf("%s: got %v, want WRONG_CLUSTER", call, failures[call])
		}
	}
	if out := s.ok("", "sub orders/check --create"); strings.Contains(out, "\tmessage") {
		t.Errorf("the new cluster has a message: %s", out)
	}
}

// Both clusters have the same node name and address.
func TestRecreatedClusterHasAnotherID(t *testing.T) {
	for _, own := range []*http.Client{nil, {}} {
		first := livetest.Start(t, 1)
		s := shell{t, first.Addresses()[0]}
		id := s.ok("", "cluster id")
		if err := first.Restart("n1"); err != nil {
			t.Fatal(err)
		}
		s.ok("", "cluster id", id)
		checkClientRejectsReplacement(t, client.Config{Addresses: first.Addresses(), HTTP: own}, func() {
			if err := first.Kill("n1"); err != nil {
				t.Fatal(err)
			}
			startTestClusterAt(t, first.Addresses(), "")
		})
		if s.ok("", "cluster id") == id {
			t.Errorf("both clusters have the id %s", id)
		}
	}
}
