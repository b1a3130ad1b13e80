package appexec

import (
	"context"
	"io"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
)

// RunCluster calls test with a healthy cluster. It then heals the cluster, stops the supervised functions and
// checks the history. It returns the text of the first failure, or "". Package sim/apptest sets it.
var RunCluster func(cfg ClusterConfig, test func(Cluster)) (firstFailure string)

// ClusterConfig configures RunCluster.
type ClusterConfig struct {
	Request *appreplay.Request
	// Native and Kafka have one address per node. The nodes advertise them, and the Dial of a host accepts them.
	Native, Kafka          []string
	FaultInterval, Timeout time.Duration
	// CrashPointsFirst moves the faults that kill a service at a request to the start of each round.
	CrashPointsFirst bool
	// Output receives the report. It must be safe for concurrent use.
	Output io.Writer
}

// Topic is a topic to create. Partitions is 0 for the default.
type Topic struct {
	Name       string
	Partitions uint32
}

// Subscription is a subscription to create. Either both names are native, or both are Pub/Sub names.
type Subscription struct{ Topic, Name string }

// Cluster is a running cluster. It is safe for concurrent use until the test function returns.
// Its methods take native names and Pub/Sub names.
type Cluster interface {
	// Context ends at the timeout, or when the test function has returned.
	Context() context.Context
	// CreateTopic and CreateSubscription need a healthy cluster.
	CreateTopic(ctx context.Context, topic Topic) error
	CreateSubscription(ctx context.Context, subscription Subscription) error
	// NewHost adds a client host, and returns its configuration.
	NewHost(name string) client.Config
	// Supervise runs a function on a new host. It starts again after an error, or after a fault has ended its context.
	Supervise(host string, run func(context.Context, client.Config) error)

	// CheckFaults returns an error unless the cluster can inject all these kinds of faults.
	CheckFaults(kinds []string) error
	// StartFaults injects faults of the given kinds, or of all possible kinds, until Heal. They wait for the
	// first message of a supervised function, and pause while one restarts.
	StartFaults(kinds []string) error
	// Heal ends the faults, and waits until all nodes are ready.
	Heal()
	// Kill kills a supervised function, which then starts again. Isolate cuts it or a node off until Heal.
	Kill(ctx context.Context, name string) error
	Isolate(name string) error

	// WaitAcked waits until a subscription, "topic/name", has acknowledged all messages.
	WaitAcked(ctx context.Context, subscription string) error
	// WaitCommitted waits until a Kafka consumer group has committed all messages of a topic.
	WaitCommitted(ctx context.Context, group, topic string) error

	// Explain adds a message's story to the report of a failure. An unknown topic is an error.
	Explain(topic, key, payload string) error
	// Fail fails the run with an exit code of package sim, and the name of the verdict.
	Fail(exit int, verdict, why string)
}
