package main

import (
	"bytes"
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/status"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// What a reader held that was killed comes once its session is over, however short --wait is.
func TestSubWaitsForWhatADeadReaderHolds(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create orders --replicas 1 --partitions 2")
	s.ok("ann:one\nbob:two\nann:three\n", "pub orders --key-separator :")
	for _, mode := range []string{"ordered", "shared"} {
		ref := "orders/" + mode
		s.ok("", "subscription create "+ref+" --session-timeout 1s --mode "+mode)
		s.post("Pull", `{"subscription":"`+ref+`","member":"gone","wait":"5s"}`, &struct{}{})
		out := s.ok("", "sub "+ref+" --wait 200ms", "one", "two", "three")
		if got := s.ok("", "subscription get "+ref); !strings.Contains(got, "lag                0") {
			t.Errorf("%s: printed\n%s, and messages are left:\n%s", mode, out, got)
		}
	}
}

func TestSubNamesWhoHoldsTheRest(t *testing.T) {
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create orders --replicas 1")
	s.ok("one\ntwo\n", "pub orders")
	s.ok("", "subscription create orders/mail --session-timeout 3s")
	cl, err := client.New(client.Config{Addresses: []string{s.server}})
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	holder, err := cl.Subscribe(ctx, "orders/mail", client.WithMember("slow", false))
	if err != nil {
		t.Fatal(err)
	}
	has, ended := make(chan struct{}, 1), make(chan error, 1)
	go func() {
		ended <- holder.Run(ctx, func(ctx context.Context, _ *client.Message) error {
			has <- struct{}{}
			<-ctx.Done()
			return ctx.Err()
		})
	}()
	<-has
	s.fails("sub orders/mail --wait 200ms", "2 messages left, held by slow", "stop that consumer")
	stop()
	<-ended
	s.ok("", "sub orders/mail --wait 200ms", "one", "two")
}

// Messages that cannot be had now are no success: a script would take them for read.
func TestSubSaysWhatItCannotRead(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create orders --replicas 1")
	s.ok("", "topic create dead --replicas 1")
	s.ok("bad\ngood\n", "pub orders")
	s.ok("", "subscription create orders/mail --max-attempts 1 --dead-letter-topic dead")
	s.ok("", "topic delete dead --force")
	var pulled struct{ Generation string }
	s.post("Pull", `{"subscription":"orders/mail","member":"m","maxMessages":1,"wait":"5s"}`, &pulled)
	s.post("Nack", `{"subscription":"orders/mail","member":"m","generation":"`+pulled.Generation+
		`","offsets":[{"partition":0,"offsets":["0"]}]}`, &struct{}{})
	s.post("LeaveSubscription", `{"subscription":"orders/mail","member":"m"}`, &struct{}{})
	s.fails("sub orders/mail --wait 200ms", "partition 0", "dead-letter topic dead does not exist")
	s.ok("", "topic create dead --replicas 1")
	s.ok("", "sub orders/mail --wait 2s", "good")
}

// lateLeader serves what a node does, but that the second question about a subscription
// finds no partition with a leader.
func lateLeader(t *testing.T, node string) (address string) {
	t.Helper()
	var asked atomic.Int32
	return rewriteResponses(t, node, "GetSubscription", func(s *tapedeckv1.GetSubscriptionResponse) {
		if asked.Add(1) != 2 {
			return
		}
		for _, x := range s.GetPartitions() {
			x.HighWatermark, x.Lag, x.Error = 0, 0, &status.Status{Code: 14, Message: "no leader"}
		}
	})
}

// Where a partition ends is not known while it has no leader: its first message is not the last.
func TestSubReadsWhatGetsALeader(t *testing.T) {
	t.Parallel()
	node := startTestCluster(t, 1, "").Nodes[0].URL()
	s := shell{t, node}
	s.ok("", "topic create orders --replicas 1")
	s.ok("one\ntwo\nthree\n", "pub orders")
	s.ok("", "subscription create orders/mail")
	shell{t, lateLeader(t, node)}.ok("", "sub orders/mail --wait 500ms", "one", "two", "three")
}

// cancelling ends a context when something is written.
type cancelling struct {
	bytes.Buffer
	stop context.CancelFunc
}

// Write implements io.Writer.
func (c *cancelling) Write(b []byte) (int, error) {
	c.stop()
	return c.Buffer.Write(b)
}

// Who asked for all that there is, and was stopped before it came, must not take it for read.
func TestSubThatIsInterruptedFails(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create orders --replicas 1")
	s.ok("one\n", "pub orders")
	s.ok("", "subscription create orders/mail --session-timeout 10m")
	s.post("Pull", `{"subscription":"orders/mail","member":"slow","wait":"5s"}`, &struct{}{})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	out, errs := new(bytes.Buffer), &cancelling{stop: stop} // what it writes is that it waits for the other
	code := run(ctx, []string{"sub", "orders/mail", "--wait", "200ms", "--server", s.server},
		&cli.Stdio{In: strings.NewReader(""), Out: out, Err: errs})
	if code != 1 || !strings.Contains(errs.String(), "interrupted") {
		t.Errorf("exit code %d: %s%s", code, out, errs)
	}
}
