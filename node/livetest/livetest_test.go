package livetest_test

import (
	"fmt"
	"net"
	"testing"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/livetest"
)

// TestNodesEndAndComeBack ends one node in each way, then all at once; what was published
// between is there at the end.
func TestNodesEndAndComeBack(t *testing.T) {
	cluster := livetest.Start(t, 3)
	addresses := cluster.Addresses()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	serves := func(node int) bool {
		conn, err := net.Dial("tcp", addresses[node-1])
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	}
	c, err := client.New(client.Config{Addresses: addresses})
	must(err)
	defer c.Close()
	_, err = c.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "orders"})
	must(err)
	producer, err := c.NewProducer(t.Context(), "orders")
	must(err)
	published := 0
	publish := func() {
		t.Helper()
		_, err := producer.Publish(t.Context(), &client.Message{Payload: fmt.Append(nil, published)})
		must(err)
		published++
	}

	publish()
	for _, end := range []func(string) error{cluster.Kill, cluster.Stop} {
		must(end("n2"))
		must(end("n2")) // it is down already
		if serves(2) || !serves(1) || !serves(3) {
			t.Fatal("n2 is not the one that is down")
		}
		publish()
		must(cluster.Restart("n2"))
		if !serves(2) {
			t.Fatal("n2 is not back at its address")
		}
	}
	for _, name := range []string{"n1", "n2", "n3"} {
		must(cluster.Kill(name))
	}
	must(cluster.Restart("n1", "n2", "n3"))
	must(cluster.Restart("n3")) // it runs
	publish()
	must(producer.Close(t.Context()))
	r, err := c.Fetch(t.Context(), client.FetchRequest{Topic: "orders"})
	must(err)
	if len(r.Messages) != published {
		t.Errorf("%d messages are left of %d", len(r.Messages), published)
	}
	for _, err := range []error{cluster.Kill("n4"), cluster.Stop(""), cluster.Restart("n1", "2")} {
		if err == nil {
			t.Error("a node that is not there was ended")
		}
	}
}

// Another socket that got the port would make the restart fail.
func TestANodesPortIsReservedWhileItIsDown(t *testing.T) {
	cluster := livetest.Start(t, 1)
	isReserved := func() bool {
		reservation, err := net.ListenPacket("udp", cluster.Addresses()[0]) // as package ports reserves it
		if err != nil {
			return true
		}
		_ = reservation.Close()
		return false
	}
	if err := cluster.Kill("n1"); err != nil || !isReserved() {
		t.Errorf("the port is not reserved after a kill (error: %v)", err)
	}
	if err := cluster.Close(); err != nil || isReserved() {
		t.Errorf("the port is still reserved after Close (error: %v)", err)
	}
}
