// Package realkafka runs a one-node Apache Kafka on loopback, from the jars that bench/peers/kafka.sh downloads.
package realkafka

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/harness"
	"github.com/tapedeck/tapedeck/internal/kafkatest"
)

const startTimeout = 5 * time.Minute

// properties has only what one node needs. Its arguments are the two addresses and the data directory.
const properties = `process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://%[1]s,CONTROLLER://%[2]s
advertised.listeners=PLAINTEXT://%[1]s
controller.quorum.voters=1@%[2]s
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
log.dirs=%[3]s
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
group.initial.rebalance.delay.ms=0
`

// java returns a command that runs a class from Kafka's jars.
func java(t *testing.T, class string, args ...string) *exec.Cmd {
	t.Helper()
	_, source, _, _ := runtime.Caller(0)
	script := filepath.Join(filepath.Dir(source), "../../../../bench/peers/kafka.sh")
	out, err := exec.CommandContext(t.Context(), "sh", script).Output()
	jars := strings.TrimSpace(string(out))
	if err != nil || jars == "" {
		t.Fatalf("cannot get Kafka's jars; run testdata/setup-integration.sh: %v", err)
	}
	options := []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx1g",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", jars + "/*", class}
	return exec.CommandContext(t.Context(), "java", append(options, args...)...)
}

// Start returns the address of a Kafka that runs until the test ends. A setting has the form key=value.
func Start(t *testing.T, settings ...string) (address string) {
	t.Helper()
	addresses, err := harness.New("", "", rand.Uint64()).FreeAddresses(2)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	config, log := filepath.Join(dir, "server.properties"), filepath.Join(dir, "kafka.log")
	text := fmt.Sprintf(properties, addresses[0], addresses[1], filepath.Join(dir, "data")) + strings.Join(settings, "\n")
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	format := java(t, "kafka.tools.StorageTool", "format", "-t", "dGFwZWRlY2stb3JhY2xlAA", "-c", config)
	if out, err := format.CombinedOutput(); err != nil {
		t.Fatalf("format Kafka's directory: %v\n%s", err, out)
	}
	run(t, config, log)
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	for !coordinatesGroups(ctx, addresses[0]) {
		if ctx.Err() != nil {
			out, _ := os.ReadFile(log)
			t.Fatalf("Kafka did not start:\n%s", out)
		}
		time.Sleep(100 * time.Millisecond)
	}
	return addresses[0]
}

// run starts Kafka in the background, with its output in a file. The end of the test kills it.
func run(t *testing.T, config, log string) {
	t.Helper()
	out, err := os.Create(log)
	if err != nil {
		t.Fatal(err)
	}
	cmd := java(t, "kafka.Kafka", config)
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Wait() // it was killed
		_ = out.Close()
	})
}

// coordinatesGroups is the last thing that becomes true of a new broker.
func coordinatesGroups(ctx context.Context, address string) bool {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	defer func() { _ = socket.Close() }()
	conn := &kafkatest.Conn{Conn: socket}
	if _, err := conn.Call(&kmsg.FindCoordinatorRequest{CoordinatorKey: "probe"}); err != nil {
		return false
	}
	resp, err := conn.Call(&kmsg.OffsetFetchRequest{Version: 5, Group: "probe"})
	return err == nil && resp.(*kmsg.OffsetFetchResponse).ErrorCode == 0
}
