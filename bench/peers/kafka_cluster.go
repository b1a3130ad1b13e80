package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

//go:embed kafka.properties
var kafkaProperties string

// jvmFlags are those of Kafka's start script, with the heap touched in advance and without JMX.
var jvmFlags = strings.Fields(`-Xms1g -Xmx1g -XX:+AlwaysPreTouch -XX:+UseG1GC -XX:MaxGCPauseMillis=20
	-XX:InitiatingHeapOccupancyPercent=35 -XX:+ExplicitGCInvokesConcurrent -XX:MaxInlineLevel=15`)

// kafka is three nodes that serve Kafka clients: Kafka's combined brokers and controllers, or Tapedeck's.
type kafka struct {
	workload.Processes
	jars, dir  string
	properties string // of all nodes
	brokers    []string
	security   []kgo.Opt       // of all clients
	noLinger   map[string]bool // by system: whether a window of 256 is faster without linger

	awaitDeletion func(ctx context.Context, topic string) error // waits until the topic's files are gone
}

// serveKafka is the driver process for both Kafka configurations.
func serveKafka(jars string, warmup time.Duration, dir string, tls bool) error {
	k := &kafka{jars: jars, dir: dir, properties: kafkaProperties, noLinger: map[string]bool{}}
	k.awaitDeletion = func(ctx context.Context, topic string) error {
		return workload.AwaitNoMatch(ctx, filepath.Join(dir, "*", topic+"-*"))
	}
	if tls {
		if err := k.enableTLS(); err != nil {
			return err
		}
	}
	defer k.Stop()
	if err := k.start(); err != nil {
		log, _ := os.ReadFile(k.path(0, ".log")) // absent if Java did not start
		return fmt.Errorf("start Kafka: %w\n%s", err, log[max(0, len(log)-2000):])
	}
	r := &workload.Runner{Broker: k}
	var note string
	if tls {
		note = warmUpTLS(r, warmup)
	} else {
		note = k.warmUp(r, warmup)
	}
	// Idle JVMs compile, collect garbage and poll each other, so they run only during requests.
	if err := k.signal(syscall.SIGSTOP); err != nil {
		return err
	}
	return workload.Serve(k, note, func(ctx context.Context, req *workload.Request) (*bench.Result, error) {
		if err := k.signal(syscall.SIGCONT); err != nil {
			return nil, err
		}
		result, err := r.Run(ctx, req)
		return result, errors.Join(err, k.signal(syscall.SIGSTOP))
	})
}

func (k *kafka) signal(s os.Signal) (err error) {
	for _, cmd := range k.Cmds {
		err = errors.Join(err, cmd.Process.Signal(s))
	}
	return err
}

func (k *kafka) path(node int, suffix string) string {
	return filepath.Join(k.dir, fmt.Sprintf("n%d%s", node, suffix))
}

func (k *kafka) java(flags []string, args ...string) *exec.Cmd {
	common := []string{"-XX:-UsePerfData", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-cp", filepath.Join(k.jars, "*")}
	return exec.Command("java", slices.Concat(flags, common, args)...)
}

func (k *kafka) start() error {
	addresses, err := ports.Reserve(2 * workload.Replicas)
	if err != nil {
		return err
	}
	k.brokers = addresses[:workload.Replicas]
	err = workload.Parallel(workload.Replicas, func(i int) error { return k.format(i, addresses[workload.Replicas:]) })
	if err != nil {
		return err
	}
	for i := range workload.Replicas {
		log, err := os.Create(k.path(i, ".log"))
		if err != nil {
			return err
		}
		cmd := k.java(jvmFlags, "kafka.Kafka", k.path(i, ".properties"))
		cmd.Stdout, cmd.Stderr = log, log
		if err := errors.Join(k.Start(cmd), log.Close()); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	client, err := k.newClient()
	if err != nil {
		return err
	}
	defer client.Close()
	return workload.Retry(ctx, func() error {
		brokers, err := kadm.NewClient(client).ListBrokers(ctx)
		if err == nil && len(brokers) < workload.Replicas {
			err = fmt.Errorf("only %d brokers are ready", len(brokers))
		}
		return err
	})
}

// format writes a node's configuration and initializes its data directory.
func (k *kafka) format(node int, controllers []string) error {
	var voters []string
	for i, address := range controllers {
		voters = append(voters, fmt.Sprintf("%d@%s", i, address))
	}
	file := k.path(node, ".properties")
	config := fmt.Appendf([]byte(k.properties),
		"node.id=%d\nlog.dirs=%s\nlisteners=BROKER://%s,CONTROLLER://%s\ncontroller.quorum.voters=%s\n",
		node, k.path(node, ""), k.brokers[node], controllers[node], strings.Join(voters, ","))
	if err := os.WriteFile(file, config, 0o666); err != nil {
		return err
	}
	out, err := k.java([]string{"-XX:TieredStopAtLevel=1"}, "kafka.tools.StorageTool", "format",
		"--cluster-id", "dGFwZWRlY2stYmVuY2gtMQ", "--config", file).CombinedOutput()
	if err != nil {
		return fmt.Errorf("format the storage: %w\n%s", err, out)
	}
	return nil
}
