package apptest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"connectrpc.com/connect/v2"
	"google.golang.org/grpc"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/appexec"
	"github.com/tapedeck/tapedeck/sim/internal/testrun"
)

// tapedeck-sim exec uses the cluster through this hook, which keeps it out of the exported API.
func init() { appexec.RunCluster = runInRealTime }

// runInRealTime runs a cluster outside synctest and go test.
func runInRealTime(cfg appexec.ClusterConfig, test func(appexec.Cluster)) (firstFailure string) {
	t := &testrun.Standalone{Title: cfg.Request.Plan.Test, Log: cfg.Output}
	c := &Cluster{t: t, request: cfg.Request, plan: cfg.Request.Plan, fixed: cfg.Request.Fixed,
		advertised: map[string]string{}, crashPointsFirst: cfg.CrashPointsFirst}
	c.options = Options{Nodes: len(cfg.Native), FaultInterval: cfg.FaultInterval, Timeout: cfg.Timeout,
		Kafka: true, Pubsub: true}
	for i := range c.options.Nodes {
		name := nodeName(i)
		c.advertised[net.JoinHostPort(name, port)] = cfg.Native[i]
		c.advertised[net.JoinHostPort(name, kafkaPort)] = cfg.Kafka[i]
	}
	t.Run(func() {
		c.run(func() { test(&realTimeCluster{Cluster: c}) })
	})
	return t.FirstFailure()
}

func (c *Cluster) inRealTime() bool { return c.advertised != nil }

// realTimeCluster implements appexec.Cluster. Unlike those of Cluster, its methods do not end the calling goroutine.
type realTimeCluster struct {
	*Cluster
	scheduling sync.Mutex // serializes StartFaults and Heal
}

func (c *realTimeCluster) NewHost(name string) client.Config {
	return c.clientConfig(c.process(c.newClientHost(name)))
}

func (c *realTimeCluster) Supervise(host string, run func(context.Context, client.Config) error) {
	c.supervise(host, func(ctx context.Context, p *Process) error { return run(ctx, p.ClientConfig()) })
}

func (c *realTimeCluster) CheckFaults(kinds []string) error {
	for _, kind := range kinds {
		if Fault(kind) == StoreErrors {
			return fmt.Errorf("the fault %q needs an object store, which these nodes lack", kind)
		}
		if err := c.checkKind(Fault(kind)); err != nil {
			return err
		}
		killsApp := Fault(kind) == AppCrash || slices.Contains(crashPointKinds, Fault(kind))
		if killsApp && len(c.appHosts()) == 0 {
			return fmt.Errorf("the fault %q needs --app", kind)
		}
	}
	return nil
}

func (c *realTimeCluster) StartFaults(kinds []string) error {
	c.scheduling.Lock()
	defer c.scheduling.Unlock()
	if c.stopFaults != nil {
		return errors.New("faults are already running")
	}
	if err := c.CheckFaults(kinds); err != nil {
		return err
	}
	var faults []Fault
	for _, kind := range kinds {
		faults = append(faults, Fault(kind))
	}
	if len(kinds) == 0 {
		// Faults that have nothing to strike would only take the place of others, and real time is short.
		faults = slices.DeleteFunc(allKinds(), func(kind Fault) bool { return c.CheckFaults([]string{string(kind)}) != nil })
	}
	c.Cluster.StartFaults(faults...)
	return nil
}

func (c *realTimeCluster) Heal() {
	c.scheduling.Lock()
	defer c.scheduling.Unlock()
	c.Cluster.Heal()
}

func (c *realTimeCluster) Kill(ctx context.Context, name string) error { return c.kill(ctx, name) }

func (c *realTimeCluster) Isolate(name string) error { return c.isolate(name) }

func (c *realTimeCluster) WaitAcked(ctx context.Context, subscription string) error {
	return poll(ctx, func() error { return c.checkAcked(ctx, subscription) })
}

func (c *realTimeCluster) WaitCommitted(ctx context.Context, group, topic string) error {
	var missingSince time.Time
	return poll(ctx, func() error {
		// The group may belong to a service that is still starting, or that has yet to commit for the first time.
		if _, err := c.admin.GetGroup(ctx, group); !isNotFound(err) || !c.allAppsHaveWorked() {
			missingSince = time.Time{}
		} else if missingSince.IsZero() {
			missingSince = time.Now()
		} else if time.Since(missingSince) > rejoinLimit {
			return err
		}
		return c.checkCommitted(ctx, group, topic)
	})
}

func isNotFound(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Code == connect.CodeNotFound
}

func (c *realTimeCluster) Explain(topic, key, payload string) error {
	native, err := nativeTopic(topic)
	if err != nil {
		return err
	}
	c.history.mu.Lock()
	isKnown := c.history.hasSeenTopic(native)
	c.history.mu.Unlock()
	if !isKnown {
		return fmt.Errorf("there is no topic %.300q", topic)
	}
	c.Cluster.Explain(native, key, payload)
	return nil
}

func (c *realTimeCluster) Fail(exit int, verdict, why string) { c.failAs(exit, verdict, "%s", why) }

func (c *realTimeCluster) CreateTopic(ctx context.Context, topic appexec.Topic) error {
	// The Pub/Sub API has no number of partitions, but it serves a native topic with the right name.
	if isPubsubName(topic.Name) && topic.Partitions == 0 {
		return c.callPubsub(ctx, func(conn *grpc.ClientConn) error {
			_, err := pubsubpb.NewPublisherClient(conn).CreateTopic(ctx, &pubsubpb.Topic{Name: topic.Name})
			return err
		})
	}
	name, err := nativeTopic(topic.Name)
	if err != nil {
		return err
	}
	_, err = c.admin.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: name, Partitions: topic.Partitions})
	return err
}

func (c *realTimeCluster) CreateSubscription(ctx context.Context, s appexec.Subscription) error {
	if !isPubsubName(s.Topic) {
		_, err := c.admin.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: s.Topic, Name: s.Name})
		return err
	}
	return c.callPubsub(ctx, func(conn *grpc.ClientConn) error {
		request := &pubsubpb.Subscription{Topic: s.Topic, Name: s.Name}
		_, err := pubsubpb.NewSubscriberClient(conn).CreateSubscription(ctx, request)
		return err
	})
}

func (c *realTimeCluster) callPubsub(ctx context.Context, call func(*grpc.ClientConn) error) error {
	ctx, closeConn := context.WithCancel(ctx)
	defer closeConn()
	conn, err := DialPubsub(ctx, c.clientConfig(c.process("admin")))
	if err != nil {
		return err
	}
	return call(conn)
}
