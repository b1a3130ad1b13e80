package churn

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

// The lasting topics.
const (
	orders      = "orders"
	jobs        = "jobs"
	deadLetters = "jobs-dead"
	settings    = "settings" // compacted
	reminders   = "reminders"
)

const (
	// CycleLength is the number of short-lived clients after which each kind has run once.
	CycleLength = 17
	// orderPartitions is the number of partitions to which a pod publishes.
	orderPartitions = 8
	// clientTimeout is how long a client waits for its messages before they count as lost.
	clientTimeout = time.Minute
	retryPause    = 100 * time.Millisecond
)

// Config describes the cluster and the users' habits.
type Config struct {
	// Client needs Addresses, Dial, TLS and an admin's Token.
	Client       client.Config
	KafkaBrokers []string
	// Retention applies to all topics.
	Retention time.Duration
	// Lifetime is that of tokens, tombstones and unused temporary subscriptions, and the delay of reminders.
	Lifetime time.Duration
	// CleansUp makes clients delete their consumer groups, which otherwise must expire.
	CleansUp bool
}

// Load runs the churn on one cluster.
type Load struct {
	cfg     Config
	random  *rand.Rand
	ledger  ledger
	pods    []*pod
	clients int // that have run
	names   int // that were made up

	lastToken string // its ID
}

// kinds is one cycle of short-lived clients. The consumers of orders come last, so that a cycle leaves none unread.
var kinds = [CycleLength]struct {
	name string
	run  func(*Load, context.Context, *client.Client) error
}{
	{"default producer", (*Load).publishOrders},
	{"producer of an older client", (*Load).publishAsOlderClient},
	{"idempotent Kafka producer", (*Load).produceWithKafka},
	{"scheduler", (*Load).schedule},
	{"token holder", (*Load).useToken},
	{"writer and tail of a compacted topic", (*Load).changeSettings},
	{"worker with dead letters", (*Load).failJobs},
	{"temporary topic", (*Load).useTemporaryTopic},
	{"temporary subscription", (*Load).useTemporarySubscription},
	{"temporary Pub/Sub topic", (*Load).useTemporaryPubSubTopic},
	{"temporary Kafka group", (*Load).useTemporaryGroup},
	{"temporary share group", (*Load).useTemporaryShareGroup},
	{"leader transfer", (*Load).transferLeader},
	{"member of a shared subscription", (*Load).ship},
	{"member of a Kafka group", (*Load).report},
	{"member of a share group", (*Load).pack},
	{"Pub/Sub subscriber", (*Load).mail},
}

// Start creates the lasting topics and subscriptions.
func Start(ctx context.Context, cfg Config) (*Load, error) {
	l := &Load{cfg: cfg, random: rand.New(rand.NewPCG(1, 1))} //nolint:gosec // repeatable test data
	return l, l.asClient(ctx, (*Load).createResources)
}

func (l *Load) createResources(ctx context.Context, c *client.Client) error {
	compaction := &tapedeckv1.Cleanup{Policy: tapedeckv1.CleanupPolicy_CLEANUP_POLICY_COMPACT,
		TombstoneRetention: durationpb.New(l.cfg.Lifetime), MaxCompactionLag: durationpb.New(l.cfg.Lifetime)}
	retention := durationpb.New(l.cfg.Retention)
	for _, topic := range []*tapedeckv1.CreateTopicRequest{
		{Name: orders, Partitions: orderPartitions, RetentionTime: retention},
		{Name: jobs, Partitions: 1, RetentionTime: retention},
		{Name: deadLetters, Partitions: 1, RetentionTime: retention},
		{Name: reminders, Partitions: 1, RetentionTime: retention},
		{Name: settings, Partitions: 1, Cleanup: compaction},
	} {
		if _, err := c.CreateTopic(ctx, topic); err != nil {
			return err
		}
	}
	const shared = tapedeckv1.Mode_MODE_SHARED
	for _, subscription := range []*tapedeckv1.CreateSubscriptionRequest{
		{Topic: orders, Name: billing},
		{Topic: orders, Name: shipping, Mode: shared, KeyOrdered: true},
		{Topic: orders, Name: "unread"}, // loses its messages to retention
		{Topic: jobs, Name: "workers", Mode: shared, DeadLetterTopic: deadLetters, MaxDeliveryAttempts: 5},
	} {
		if _, err := c.CreateSubscription(ctx, subscription); err != nil {
			return err
		}
	}
	return errors.Join(l.createMailing(ctx), l.createPacking(ctx))
}

// RunClients runs the next short-lived clients of the cycle.
func (l *Load) RunClients(ctx context.Context, count int) error {
	for range count {
		kind := kinds[l.clients%CycleLength]
		l.clients++
		if err := l.asClient(ctx, kind.run); err != nil {
			return fmt.Errorf("client %d (%s): %w", l.clients, kind.name, err)
		}
	}
	return nil
}

// Finish completes the cycle, and stops the pods. It fails if a lasting consumer has missed an order. The load can
// continue afterward.
func (l *Load) Finish(ctx context.Context) error {
	// The pods may have published after the first consumers of this cycle ran. Another cycle then follows.
	for l.clients%CycleLength != 0 || l.ledger.missing(shipping, reporting, packing, mailing) != nil {
		if err := l.RunClients(ctx, 1); err != nil {
			return err
		}
	}
	if err := l.awaitBilling(ctx); err != nil {
		return err
	}
	return l.Deploy(ctx, 0)
}

// Counts returns the number of short-lived clients and of acknowledged orders so far.
func (l *Load) Counts() (clients, published int) { return l.clients, l.ledger.published() }

func (l *Load) asClient(ctx context.Context, run func(*Load, context.Context, *client.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	c, err := client.New(l.cfg.Client)
	if err != nil {
		return err
	}
	defer c.Close()
	return run(l, ctx, c)
}

// newName returns a name that was never used. All names with one prefix have the same length.
func (l *Load) newName(prefix string) string {
	l.names++
	return fmt.Sprintf("%s-%08d", prefix, l.names)
}

func (l *Load) anyOf(addresses []string) string { return addresses[l.random.IntN(len(addresses))] }

func (l *Load) dial(ctx context.Context, address string) (net.Conn, error) {
	return l.cfg.Client.Dial(ctx, "tcp", address)
}

// retry calls try until it succeeds or ctx ends.
func retry(ctx context.Context, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(retryPause):
		}
	}
}
