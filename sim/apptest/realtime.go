package apptest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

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
		advertised: map[string]string{}}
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
	c.supervise(host, run)
}

func (c *realTimeCluster) Admin() *client.Client { return c.admin }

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

func (c *realTimeCluster) WaitAcked(ctx context.Context, subscription string) error {
	return poll(ctx, func() error { return c.checkAcked(ctx, subscription) })
}

func (c *realTimeCluster) WaitCommitted(ctx context.Context, group, topic string) error {
	return poll(ctx, func() error { return c.checkCommitted(ctx, group, topic) })
}

func (c *realTimeCluster) Fail(exit int, why string) { c.fail(exit, "%s", why) }

func (c *realTimeCluster) InjectedFaults() (count int) {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	for _, e := range c.log.events {
		if e.mark == markFault {
			count++
		}
	}
	return count + int(c.kills.Load())
}
