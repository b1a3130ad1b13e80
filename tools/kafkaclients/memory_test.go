//go:build integration && linux

package kafkaclients

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

const (
	connections = 1000
	memoryMiB   = 256 // the smallest limit
	partitions  = 32
)

type dialFunc = func(network, address string) (net.Conn, error)

// dialSlow connects with the segment size of Ethernet and a small window. With the defaults of
// loopback, the kernel would buffer megabytes for each client that does not read.
var dialSlow = (&net.Dialer{Control: func(_, _ string, c syscall.RawConn) (err error) {
	return errors.Join(c.Control(func(fd uintptr) {
		err = errors.Join(syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 1460),
			syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 4096))
	}), err)
}}).Dial

// TestIntegrationMemory loads one node through 1,000 connections. With -v it logs the peaks.
func TestIntegrationMemory(t *testing.T) {
	c := start(t, false, "--memory", fmt.Sprint(memoryMiB, "MiB"))
	c.createTopic("empty", partitions)
	c.createTopic("full", partitions)
	c.createTopic("sink", partitions)
	var records []*kgo.Record
	for n := range partitions * 512 {
		records = append(records, &kgo.Record{Topic: "full", Partition: int32(n % partitions), Value: make([]byte, 1024)})
	}
	producer := c.franz(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	check(t, producer.ProduceSync(c.context(), records...).FirstErr())

	poll := kafkatest.Fetch("empty", make([]int64, partitions)...)
	poll.MaxWaitMillis = 2000
	large := kafkatest.Fetch("full", make([]int64, partitions)...)
	small := kafkatest.Fetch("full", make([]int64, partitions)...)
	for i := range small.Topics[0].Partitions {
		small.Topics[0].Partitions[i].PartitionMaxBytes = 60_000
	}
	batch := kafkatest.Plain(slices.Repeat([]string{string(make([]byte, 1024))}, 256)...)
	for _, load := range []struct {
		name string
		dial dialFunc
		run  func(conn *kafkatest.Conn, i int32) error
	}{
		{"idle", net.Dial, func(*kafkatest.Conn, int32) error { return nil }},
		{"long-polling", net.Dial, func(conn *kafkatest.Conn, _ int32) error { _, err := conn.Call(poll); return err }},
		{"not reading large partitions", dialSlow, func(conn *kafkatest.Conn, _ int32) error { return stall(conn, large) }},
		{"not reading small partitions", dialSlow, func(conn *kafkatest.Conn, _ int32) error { return stall(conn, small) }},
		{"producing", net.Dial, func(conn *kafkatest.Conn, i int32) error {
			return produceUntilStored(conn, kafkatest.Produce("sink", i%partitions, batch))
		}},
	} {
		process := c.Nodes[0].Process()
		check(t, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", process.Cmd.Process.Pid), []byte("5"), 0)) // resets VmHWM
		before, began := process.Memory("VmRSS")>>20, time.Now()
		disconnect := c.connectMany(load.dial, load.run)
		c.consume("full", 1) // other clients are still served
		peak := process.Memory("VmHWM") >> 20
		disconnect()
		t.Logf("%s: %d MiB before, at most %d MiB, in %v", load.name, before, peak, time.Since(began))
		if peak == 0 || peak > memoryMiB {
			t.Errorf("%s: the node used %d MiB, and its limit is %d", load.name, peak, memoryMiB)
		}
	}
}

// connectMany opens connections to the first node, and then calls run for all of them at once.
func (c *cluster) connectMany(dial dialFunc, run func(*kafkatest.Conn, int32) error) (disconnect func()) {
	conns := make([]*kafkatest.Conn, connections)
	for i := range conns {
		conns[i] = &kafkatest.Conn{Conn: must(dial("tcp", c.brokers[0]))}
		must(conns[i].Call(&kmsg.ApiVersionsRequest{}))
	}
	var running sync.WaitGroup
	errs := make([]error, len(conns))
	for i, conn := range conns {
		running.Go(func() { errs[i] = run(conn, int32(i)) })
	}
	running.Wait()
	check(c.t, cmp.Or(errs...))
	return func() {
		for _, conn := range conns {
			_ = conn.Close()
		}
	}
}

// stall sends more requests than a node reads ahead, and takes only the first byte of the responses.
func stall(conn *kafkatest.Conn, req kmsg.Request) error {
	for range 10 {
		if _, err := conn.Send(req); err != nil {
			return err
		}
	}
	_, err := conn.Read(make([]byte, 1))
	return err
}

func produceUntilStored(conn *kafkatest.Conn, req kmsg.Request) (err error) {
	for range 10 {
		resp, failure := conn.Call(req)
		if failure != nil {
			return failure
		}
		err = kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
		if !kerr.IsRetriable(err) {
			break
		}
	}
	return err
}
