package main

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
)

// startWithFileLimit starts a node process under ulimit -n 96.
func startWithFileLimit(t *testing.T, dir, address string) (c caller, kill func()) {
	cmd, stderr := command(t, nil, "dev", "--nodes", "1", "--listen", address, "--data", dir)
	cmd.Path, cmd.Args = "/bin/sh", append([]string{"sh", "-c", `ulimit -n 96 && exec "$0" "$@"`}, cmd.Args...)
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	kill = func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	t.Cleanup(func() {
		if kill(); t.Failed() {
			t.Logf("the node's log: %s", stderr)
		}
	})
	lines := bufio.NewScanner(stdout)
	if !lines.Scan() {
		t.Fatal("the node did not start")
	}
	return caller{t, strings.TrimPrefix(lines.Text(), "ready ")}, kill
}

func TestMorePartitionsAndConnectionsThanDescriptors(t *testing.T) {
	const count = 110
	dir := t.TempDir()
	c, kill := startWithFileLimit(t, dir, "127.0.0.1:0")
	address := strings.TrimPrefix(c.base, "http://")
	c.call("/v1/topics", fmt.Sprintf(`{"name":"wide","partitions":%d,"replicas":1}`, count))
	for range count {
		silent, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = silent.Close() })
	}
	for p := range count {
		c.call("/v1/topics/wide/publish", fmt.Sprintf(`{"partition":%d,"messages":[{"payload":"%04d"}]}`, p, p))
	}
	kill()
	c, _ = startWithFileLimit(t, dir, address)
	for p := range count {
		got := show(c.call("/v1/topics/wide/fetch", fmt.Sprintf(`{"partition":%d}`, p)))
		if !strings.Contains(got, fmt.Sprintf(`"%04d"`, p)) {
			t.Fatalf("partition %d after a restart: %s", p, got)
		}
	}
}
