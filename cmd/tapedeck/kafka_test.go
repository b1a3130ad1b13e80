package main

import (
	"fmt"
	"net"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/kafkatest"
)

func TestDevServesKafka(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	address := free.Addr().String()
	check(free.Close())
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
	check(cmd.Process.Signal(syscall.SIGTERM)) // the open connection must not delay the exit
	check(cmd.Wait())
}
