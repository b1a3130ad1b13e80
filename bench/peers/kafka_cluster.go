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
		k.warmUpBulk(r, warmup/3)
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

// warmUpRunner returns a function that runs a workload for a time, and logs and returns its rate.
func warmUpRunner(r *workload.Runner) func(system string, s workload.Spec, d time.Duration) float64 {
	ctx, start := context.Background(), time.Now()
	return func(system string, s workload.Spec, d time.Duration) float64 {
		result, err := r.Run(ctx, &workload.Request{System: system, Spec: &s, Duration: d})
		if err := errors.Join(err, r.DeleteBacklogs(ctx)); err != nil {
			fmt.Fprintf(os.Stderr, "      Kafka warm-up: %s: %v\n", s.Name, err)
			return 0
		}
		fmt.Fprintf(os.Stderr, "      Kafka warm-up, %3.0fs: %s %.0f/s\n",
			time.Since(start).Seconds(), s.Name, result.Median.PerSecond)
		return result.Median.PerSecond
	}
}

// warmUpBulk exercises the code paths of the bulk workloads.
func (k *kafka) warmUpBulk(r *workload.Runner, limit time.Duration) {
	run, names := warmUpRunner(r), []string{"publish-lz4", "publish-zstd", "eight-partitions", "consume-segments"}
	for _, name := range names {
		run(workload.KafkaDefault, workload.Find(name), limit/time.Duration(len(names)))
	}
}

// warmUp exercises each code path, then repeats the workload that warms up most slowly until
// its rate stops rising or the time is up. It then selects the linger for a small window,
// and returns a description for the report.
func (k *kafka) warmUp(r *workload.Runner, limit time.Duration) string {
	start, run := time.Now(), warmUpRunner(r)
	// The JIT compiler counts calls, so small messages and requests warm it fastest.
	shared, single := workload.Find("shared-50"), workload.Find("end-to-end-1000")
	shared.Workers, shared.MessageBytes, shared.Window = 8, 100, 2000
	single.Name, single.Rate, single.Window = "single messages", 0, 1
	single.Partitions = workload.Replicas // every node leads one
	run(workload.KafkaFsync, workload.Find("100-bytes"), limit/40)
	pipelined := single
	pipelined.Name, pipelined.Window = "small requests", 15
	run(workload.KafkaFsync, pipelined, limit/10)
	run(workload.KafkaDefault, pipelined, limit/3)
	run(workload.KafkaDefault, shared, limit/8)
	k.warmUpBulk(r, limit/8)
	var rates []float64
	for time.Since(start) < limit && !stable(rates) {
		rates = append(rates, run(workload.KafkaDefault, single, 5*time.Second))
	}
	for _, system := range []string{workload.KafkaFsync, workload.KafkaDefault} {
		with := run(system, workload.Find("256-in-flight"), time.Second)
		k.noLinger[system] = true
		k.noLinger[system] = run(system, workload.Find("256-in-flight"), time.Second) > with
	}
	state := "stable within 5%"
	if !stable(rates) {
		state = "not yet stable"
	}
	return fmt.Sprintf("After a warm-up of %.0f s, the single-message rate was %s", time.Since(start).Seconds(), state)
}

// stable reports whether the median of the last three rates is within 5% of that of the three before.
// Rates that vary widely could agree by chance, so they are not stable.
func stable(rates []float64) bool {
	n := len(rates)
	if n < 6 {
		return false
	}
	before, after := bench.Median(rates[n-6:n-3]), bench.Median(rates[n-3:])
	return after > 0.95*before && after < 1.05*before && slices.Max(rates[n-6:]) < 1.25*slices.Min(rates[n-6:])
}
