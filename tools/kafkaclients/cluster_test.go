//go:build integration

package kafkaclients

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

// stepTimeout bounds a step that normally takes seconds, or a download.
const stepTimeout = 3 * time.Minute

// cluster is three processes with Kafka listeners.
type cluster struct {
	*harness.Cluster
	t       *testing.T
	brokers []string
}

func start(t *testing.T, secured bool, flags ...string) *cluster {
	t.Parallel()
	return launch(t, secured, flags...)
}

// launch is start for a test's second cluster.
func launch(t *testing.T, secured bool, flags ...string) *cluster {
	stage := harness.New("../../bin/tapedeck", t.TempDir(), rand.Uint64())
	stage.Secured = secured
	t.Cleanup(stage.Close)
	c := &cluster{Cluster: must(stage.NewCluster(3, flags...)), t: t, brokers: must(ports.Reserve(3))}
	for i, n := range c.Nodes {
		n.Flags = []string{"--kafka-listen", c.brokers[i]}
	}
	check(t, errors.Join(c.Start(c.context()), c.Dead()))
	return c
}

func (c *cluster) context() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), stepTimeout)
	c.t.Cleanup(cancel)
	return ctx
}

func (c *cluster) bootstrap() string { return strings.Join(c.brokers, ",") }

func (c *cluster) franz(options ...kgo.Opt) *kgo.Client {
	cl := must(kgo.NewClient(append(options, kgo.SeedBrokers(c.brokers...), kgo.DisableClientMetrics())...))
	c.t.Cleanup(cl.Close)
	return cl
}

func (c *cluster) createTopic(name string, partitions int32) {
	must(kadm.NewClient(c.franz()).CreateTopic(c.context(), partitions, -1, nil, name))
}

// endOffsets returns the ends of a topic's partitions. A node that has just started or resumed names no leader until
// it hears from its peers, and kadm, unlike producers and consumers, does not retry then.
func (c *cluster) endOffsets(topic string) (ends kadm.ListedOffsets) {
	c.t.Helper()
	check(c.t, c.Await(c.context(), stepTimeout, func(ctx context.Context) (err error) {
		cl := c.franz() // a new client for each attempt, because it caches the metadata
		defer cl.Close()
		ends, err = kadm.NewClient(cl).ListEndOffsets(ctx, topic)
		err = errors.Join(err, ends.Error())
		if !errors.Is(err, kerr.LeaderNotAvailable) {
			check(c.t, err)
		}
		return err
	}))
	return ends
}

// consume reads the first count records of a topic.
func (c *cluster) consume(topic string, count int, options ...kgo.Opt) (records []*kgo.Record) {
	options = append(options, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	cl, ctx := c.franz(options...), c.context()
	for len(records) < count {
		fetches := cl.PollFetches(ctx)
		check(c.t, fetches.Err())
		records = append(records, fetches.Records()...)
	}
	return records
}

// try runs a program and returns its standard output and standard error.
func (c *cluster) try(input, name string, args ...string) (stdout, stderr string, err error) {
	cmd := exec.CommandContext(c.context(), name, args...)
	var log bytes.Buffer
	// kcat would read the user's brokers and credentials from its default configuration file.
	cmd.Env = append(os.Environ(), "BROKERS="+c.bootstrap(), "KCAT_CONFIG="+os.DevNull)
	cmd.Stdin, cmd.Stderr, cmd.WaitDelay = strings.NewReader(input), &log, time.Second
	out, err := cmd.Output()
	return string(out), log.String(), err
}

func (c *cluster) run(input, name string, args ...string) string {
	c.t.Helper()
	stdout, stderr, err := c.try(input, name, args...)
	if err != nil {
		c.t.Fatalf("%s %q: %v\n%s%s", name, args, err, stdout, stderr)
	}
	return stdout
}

func contains(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("missing %q in:\n%s", part, got)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
