package main

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

func TestDevServesKafka(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	free, err := ports.Reserve(1)
	check(err)
	address := free[0]
	cmd, out, errs := program(t, nil, "dev", "--nodes", "1", "--listen", "127.0.0.1:0",
		"--kafka-listen", address, "--kafka-auto-create-topics")
	if !out.Scan() {
		t.Fatalf("dev does not get ready: %s", errs)
	}
	socket, err := net.Dial("tcp", address)
	check(err)
	defer func() { _ = socket.Close() }()
	resp, err := (&kafkatest.Conn{Conn: socket}).Call(kafkatest.Metadata("new"))
	check(err)
	m := resp.(*kmsg.MetadataResponse)
	if fmt.Sprintf("%s:%d", m.Brokers[0].Host, m.Brokers[0].Port) != address || len(m.Topics[0].Partitions) != 1 {
		t.Errorf("got %+v", m)
	}

	s := shell{t, strings.TrimPrefix(out.Text(), "ready ")}
	s.ok("a\nb\nc\n", "pub new")
	_, err = (&kafkatest.Conn{Conn: socket}).Call(kafkatest.Commit("billing", "new", 0, 1))
	check(err)
	s.ok("", "group list", "billing  Empty  0        2")
	s.ok("", "group get billing", "lag 2", "new/0      1       3    2")
	s.ok("", "group reset billing new latest --dry-run", "new/0      1    3    3")
	s.ok(`{"payload":"d","eventTime":"2200-01-02T00:00:00Z"}`, "pub new --format jsonl")
	s.ok("", "group reset billing new 2200-01-01T00:00:00Z --dry-run", "new/0      1    3    4")
	s.ok("", "group reset billing new earliest", "new/0      1    0    4")
	s.ok("", "group reset billing new 0:2 --yes", "new/0      0    2    4")
	s.fails("group reset billing new 5", "out of range")
	s.ok("", "group list --json", `"topics":["new"]`, `"lag":"2"`)
	s.ok("", "group describe billing", "lag 2")
	s.fails("group reset biling new earliest", `did you mean "billing"?`, "add --create")
	s.ok("", "group reset biling new earliest --dry-run", `did you mean "billing"?`, "add --create")
	s.fails("group get biling", `does not exist; did you mean "billing"?`)
	s.fails("group delete biling", `does not exist; did you mean "billing"?`)
	s.ok("", "group reset audit new 2200/01/01 --create", "new/0      -    3    4")
	s.ok("", "group get audit", "lag 1")

	var wrongPort sync.WaitGroup // each command retries until its timeout
	for server, command := range map[string]string{
		address: "topic list", "http://" + address: "cluster wait", "https://" + address: "topic list",
	} {
		wrongPort.Go(func() { shell{t, server}.fails(command+" --timeout 2s", "is a port for Kafka clients", "--listen") })
	}
	wrongPort.Wait()
	s.ok("", "topic list --server "+address, "new") // one right address is enough

	s.ok("", "group delete billing", "group billing deleted")
	s.fails("group get billing", "does not exist")

	check(cmd.Process.Signal(syscall.SIGTERM)) // the open connection must not delay the exit
	check(cmd.Wait())
}
