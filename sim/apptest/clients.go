package apptest

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/internal/testkit/memnet"
)

// Client returns a new client on a host of its own. The test need not close it.
func (c *Cluster) Client() *client.Client { return newClient(c.ClientConfig()) }

// ClientConfig returns the configuration for a client on a new host, for code that calls
// client.New itself. Its Dial also works as the DialContext of an http.Transport.
func (c *Cluster) ClientConfig() client.Config { return c.clientConfig(c.process(c.newClientHost(""))) }

func (c *Cluster) clientConfig(p *memnet.Process) client.Config {
	cfg := client.Config{Dial: p.Dial}
	for _, peer := range c.peers() {
		cfg.Addresses = append(cfg.Addresses, peer.Address)
	}
	c.security.configure(&cfg)
	clientinfo.ObserveHandlers(&cfg, c.observeHandler)
	return cfg
}

func newClient(cfg client.Config) *client.Client {
	cl, err := client.New(cfg)
	if err != nil {
		panic(err) // the configuration is this package's own
	}
	return cl
}

// newClientHost adds a host that faults can target. Without a name, it is numbered.
func (c *Cluster) newClientHost(name string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	host := cmp.Or(name, fmt.Sprint("client", len(c.clients)+1))
	c.clients = append(c.clients, host)
	return host
}

// process starts a network process that is killed at the end of the test.
func (c *Cluster) process(host string) *memnet.Process {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.network.Process(host)
	c.processes = append(c.processes, p)
	return p
}

// CreateTopic creates a topic and subscriptions with default settings, or with one replica on
// fewer than three nodes. Call it while the cluster is healthy. Use a client for other settings.
func (c *Cluster) CreateTopic(topic string, partitions uint32, subscriptions ...string) {
	c.t.Helper()
	settings := &tapedeckv1.CreateTopicRequest{Name: topic, Partitions: partitions}
	if len(c.allNodes()) < 3 {
		settings.Replicas = 1
	}
	if _, err := c.admin.CreateTopic(c.ctx, settings); err != nil {
		c.t.Fatalf("create topic %s: %v", topic, err)
	}
	for _, name := range subscriptions {
		request := &tapedeckv1.CreateSubscriptionRequest{Topic: topic, Name: name}
		if _, err := c.admin.CreateSubscription(c.ctx, request); err != nil {
			c.t.Fatalf("create subscription %s/%s: %v", topic, name, err)
		}
	}
}

// Publish stores a message exactly once, and waits out any faults. An empty key means no key.
func (c *Cluster) Publish(topic, key, payload string) client.Result {
	c.t.Helper()
	if c.producers[topic] == nil {
		c.await("open a producer for "+topic, func() (err error) {
			c.producers[topic], err = c.admin.NewProducer(c.ctx, topic, client.WithDeliveryTimeout(c.options.Timeout))
			return err
		})
		c.t.Cleanup(func() { _ = c.producers[topic].Close(c.ctx) })
	}
	result, err := c.producers[topic].Publish(c.ctx, &client.Message{Key: []byte(key), Payload: []byte(payload)})
	if err != nil {
		c.t.Fatalf("publish to %s: %v", topic, err)
	}
	return result
}

// AwaitAcked waits until all messages of a subscription, "topic/name", are acknowledged.
// It also takes a Pub/Sub name, projects/PROJECT/subscriptions/NAME.
func (c *Cluster) AwaitAcked(subscription string) {
	c.t.Helper()
	c.await("wait for "+subscription, func() error { return c.checkAcked(c.ctx, subscription) })
}

func (c *Cluster) checkAcked(ctx context.Context, subscription string) error {
	subscription, err := c.nativeSubscription(ctx, subscription)
	if err != nil {
		return err
	}
	_, lag, err := c.readCursors(ctx, subscription)
	if err == nil && lag > 0 {
		err = fmt.Errorf("unacknowledged messages: %d", lag)
	}
	return err
}

// Leader waits until a partition has a leader, and returns the node's name.
func (c *Cluster) Leader(topic string, partition uint32) (name string) {
	c.t.Helper()
	c.await("find the leader of "+topic, func() error {
		info, err := c.admin.GetTopic(c.ctx, &tapedeckv1.GetTopicRequest{Topic: topic})
		if err != nil {
			return err
		}
		if int(partition) >= len(info.GetPartitions()) {
			return &client.Error{Code: connect.CodeNotFound, Message: fmt.Sprint("there is no partition ", partition)}
		}
		p := info.GetPartitions()[partition]
		if name = p.GetLeader(); name == "" || p.GetError() != nil {
			return fmt.Errorf("partition %d has no leader", partition)
		}
		return nil
	})
	return name
}

// await retries until try succeeds. It ends the test at the timeout, or at once if a name is wrong.
func (c *Cluster) await(action string, try func() error) {
	c.t.Helper()
	if err := poll(c.ctx, try); err != nil {
		c.t.Fatalf("%s: %v", action, err)
	}
}

// poll retries until try succeeds, ctx ends, or a name turns out to be wrong.
func poll(ctx context.Context, try func() error) error {
	var permanent error
	err := retry(ctx, func() error {
		err := try()
		e, ok := errors.AsType[*client.Error](err)
		if ok && (e.Code == connect.CodeNotFound || e.Code == connect.CodeInvalidArgument) {
			permanent = err
			return nil
		}
		return err
	})
	return errors.Join(err, permanent)
}
