// Package realkafka runs Apache Kafka on loopback, from the jars that bench/peers/kafka.sh downloads.
package realkafka

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

const startTimeout = 5 * time.Minute

// properties has only what a node needs. Its arguments are the node's ID, its two addresses, the voters,
// the data directory and the number of nodes.
const properties = `process.roles=broker,controller
node.id=%[1]d
listeners=PLAINTEXT://%[2]s,CONTROLLER://%[3]s
advertised.listeners=PLAINTEXT://%[2]s
controller.quorum.voters=%[4]s
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
log.dirs=%[5]s
offsets.topic.replication.factor=%[6]d
offsets.topic.num.partitions=%[6]d
share.coordinator.state.topic.replication.factor=%[6]d
share.coordinator.state.topic.num.partitions=%[6]d
share.coordinator.state.topic.min.isr=1
group.initial.rebalance.delay.ms=0
`

// Node is a broker that is also a controller.
type Node struct {
	Address string // for clients
	jars    string
	config  string
	log     string
	process *harness.Process // nil before the first start
}

// Start returns the address of a one-node Kafka that runs until the test ends. A setting has the form key=value.
func Start(t *testing.T, settings ...string) (address string) {
	t.Helper()
	stage := harness.New("", t.TempDir(), rand.Uint64())
	t.Cleanup(stage.Close)
	nodes, err := StartCluster(t.Context(), stage, 1, settings...)
	if err != nil {
		t.Fatal(err)
	}
	return nodes[0].Address
}

// StartWithACLs is Start for a Kafka that checks ACLs. Its clients log in with SASL PLAIN, and their name as the
// password. The first user may do everything.
func StartWithACLs(t *testing.T, users ...string) (address string) {
	t.Helper()
	addresses, err := ports.Reserve(1)
	if err != nil {
		t.Fatal(err)
	}
	login := "org.apache.kafka.common.security.plain.PlainLoginModule required"
	for _, user := range users {
		login += fmt.Sprintf(" user_%s=%[1]q", user)
	}
	Start(t, "listeners+=USERS://"+addresses[0], "advertised.listeners+=USERS://"+addresses[0],
		"listener.security.protocol.map+=USERS:SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN",
		"listener.name.users.plain.sasl.jaas.config="+login+";", "auto.create.topics.enable=false",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users=User:ANONYMOUS;User:"+users[0])
	return addresses[0]
}

// withSettings adds settings to a configuration. One of the form key+=value extends a list.
func withSettings(config string, settings []string) string {
	for _, setting := range settings {
		if key, value, extends := strings.Cut(setting, "+="); extends {
			config = strings.Replace(config, "\n"+key+"=", "\n"+key+"="+value+",", 1)
		} else {
			config += setting + "\n"
		}
	}
	return config
}

// StartCluster starts nodes that run until the stage is closed.
func StartCluster(ctx context.Context, stage *harness.Stage, count int, settings ...string) (nodes []*Node, _ error) {
	jars, err := findJars(ctx)
	if err != nil {
		return nil, err
	}
	addresses, err := ports.Reserve(2 * count)
	if err != nil {
		return nil, err
	}
	controllers := addresses[count:]
	var voters []string
	for i, address := range controllers {
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, address))
	}
	for i := range count {
		data := filepath.Join(stage.Dir, fmt.Sprint("kafka", i+1))
		n := &Node{Address: addresses[i], jars: jars, config: data + ".properties", log: data + ".log"}
		nodes = append(nodes, n)
		stage.Defer(n.Kill)
		text := fmt.Sprintf(properties, i+1, n.Address, controllers[i], strings.Join(voters, ","), data, count)
		if err := n.format(ctx, withSettings(text, settings)); err != nil {
			return nil, err
		}
	}
	// No node is ready without a quorum, so all start before the first is awaited.
	for _, n := range nodes {
		if err := n.launch(); err != nil {
			return nil, err
		}
	}
	for _, n := range nodes {
		if err := n.awaitReady(ctx); err != nil {
			return nil, err
		}
	}
	return nodes, nil
}

func findJars(ctx context.Context) (string, error) {
	_, source, _, _ := runtime.Caller(0)
	script := filepath.Join(filepath.Dir(source), "../../../bench/peers/kafka.sh")
	out, err := exec.CommandContext(ctx, "sh", script).Output()
	jars := strings.TrimSpace(string(out))
	if err != nil || jars == "" {
		return "", errors.Join(errors.New("cannot get Kafka's jars; run bench/peers/kafka.sh"), err)
	}
	return jars, nil
}

// javaArgs returns the arguments of java that run a class from Kafka's jars.
func (n *Node) javaArgs(class string, args ...string) []string {
	options := []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx1g",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", n.jars + "/*", class}
	return append(options, args...)
}

func (n *Node) format(ctx context.Context, config string) error {
	if err := os.WriteFile(n.config, []byte(config), 0o600); err != nil {
		return err
	}
	args := n.javaArgs("kafka.tools.StorageTool", "format", "-t", "dGFwZWRlY2stb3JhY2xlAA", "-c", n.config)
	if out, err := exec.CommandContext(ctx, "java", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("format Kafka's directory: %w\n%s", err, out)
	}
	return nil
}

func (n *Node) launch() (err error) {
	n.process, err = harness.StartProcess(n.log, 1, nil, "java", n.javaArgs("kafka.Kafka", n.config)...)
	return err
}

func (n *Node) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for !coordinatesGroups(ctx, n.Address) {
		if !n.process.Alive() || !harness.Sleep(ctx, 100*time.Millisecond) {
			return fmt.Errorf("the Kafka node did not start:\n%s", n.process.Said())
		}
	}
	return nil
}

// Start starts a node again, and waits until it is ready.
func (n *Node) Start(ctx context.Context) error {
	if err := n.launch(); err != nil {
		return err
	}
	return n.awaitReady(ctx)
}

// Kill ends the node's process, if it has one.
func (n *Node) Kill() {
	if n.process != nil {
		n.process.Kill()
	}
}

// Stop shuts the node down with SIGTERM.
func (n *Node) Stop() error {
	err := n.process.Stop()
	// The JVM reports the signal in its status, even after a clean shutdown.
	if n.process.Cmd.ProcessState.ExitCode() == 128+int(syscall.SIGTERM) {
		return nil
	}
	return err
}

// Pause freezes the node until Resume.
func (n *Node) Pause() { _ = n.process.Cmd.Process.Signal(syscall.SIGSTOP) }

// Resume ends a pause.
func (n *Node) Resume() { _ = n.process.Cmd.Process.Signal(syscall.SIGCONT) }

// coordinatesGroups is the last thing that becomes true of a new broker. Only the coordinator that the broker
// names can tell.
func coordinatesGroups(ctx context.Context, address string) bool {
	resp, err := call(ctx, address, &kmsg.FindCoordinatorRequest{CoordinatorKey: "probe"})
	if err != nil {
		return false
	}
	found := resp.(*kmsg.FindCoordinatorResponse)
	if found.ErrorCode != 0 {
		return false
	}
	coordinator := net.JoinHostPort(found.Host, fmt.Sprint(found.Port))
	resp, err = call(ctx, coordinator, &kmsg.OffsetFetchRequest{Version: 5, Group: "probe"})
	return err == nil && resp.(*kmsg.OffsetFetchResponse).ErrorCode == 0
}

func call(ctx context.Context, address string, request kmsg.Request) (kmsg.Response, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	defer func() { _ = socket.Close() }()
	return (&kafkatest.Conn{Conn: socket}).Call(request)
}
