package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/churn"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

// The code in soak*.go runs the churn of internal/testkit/churn on real nodes for hours. It fails if work is lost, or
// if the heap, the goroutines or the descriptors of a node keep rising.
//
// The last node restarts now and then. That resets its figures, so only those of the other nodes are judged.

const (
	// The run has this many intervals. Each starts with a deploy, and ends with a sample.
	intervals     = 24
	restartEvery  = 4 // intervals
	podsPerDeploy = 3
	// clientPause keeps the load light.
	clientPause = 500 * time.Millisecond
)

type soak struct {
	stage   *harness.Stage
	cluster *harness.Cluster
	load    *churn.Load
	monitor *client.Client
	samples map[string][]sample // by node
}

// runSoak soaks a new cluster for about the given time. An interval runs at least one cycle of clients.
func runSoak(ctx context.Context, stage *harness.Stage, nodes int, duration time.Duration) error {
	s := &soak{stage: stage, samples: map[string][]sample{}}
	if err := s.start(ctx, nodes, duration); err != nil {
		return err
	}
	began := time.Now()
	for i := 1; i <= intervals; i++ {
		end := began.Add(duration / intervals * time.Duration(i))
		if err := s.runInterval(ctx, end); err != nil {
			return errors.Join(err, s.cluster.Dead())
		}
		if err := s.takeSamples(ctx, i); err != nil {
			return err
		}
		if i%restartEvery == 0 && i < intervals {
			if err := s.restart(ctx, i/restartEvery%2 == 0); err != nil {
				return err
			}
		}
	}
	clients, orders := s.load.Counts()
	stage.Say("%d short-lived clients; %d orders reached each of the five consumers", clients, orders)
	return errors.Join(s.cluster.Dead(), s.judge())
}

func (s *soak) start(ctx context.Context, nodes int, duration time.Duration) (err error) {
	// The stored data, and with it the open files, must stop growing in the first quarter of the run.
	retention := min(max(duration/8, 40*time.Second), 5*time.Minute)
	segmentAge, lifetime := retention/4, retention/2
	s.stage.Secured = true
	s.stage.Profiles = true
	s.cluster, err = s.stage.NewCluster(nodes, "--pubsub", "--memory", "256MiB", "--segment-age", segmentAge.String())
	if err != nil {
		return err
	}
	s.cluster.Env = append(os.Environ(), "GODEBUG=memprofilerate=16384") // the heap profiles must show small leaks
	brokers, err := ports.Reserve(nodes)
	if err != nil {
		return err
	}
	for i, n := range s.cluster.Nodes {
		n.Flags = append(n.Flags, "--kafka-listen", brokers[i])
	}
	if err := s.cluster.Launch(ctx); err != nil {
		return err
	}
	authority, err := os.ReadFile(s.cluster.Security.CAFile())
	if err != nil {
		return err
	}
	admin := client.Config{Addresses: s.cluster.Addresses(), Dial: new(net.Dialer).DialContext,
		TLS: &tls.Config{RootCAs: x509.NewCertPool()}, Token: s.cluster.Security.AdminToken()}
	admin.TLS.RootCAs.AppendCertsFromPEM(authority)
	if s.monitor, err = client.New(admin); err != nil {
		return err
	}
	s.stage.Defer(s.monitor.Close)
	// Abandoned groups would outlive the run, and look like a leak.
	s.load, err = churn.Start(ctx,
		churn.Config{Client: admin, KafkaBrokers: brokers, Retention: retention, Lifetime: lifetime, CleansUp: true})
	return err
}

// runInterval ends with all orders received and no client connected, so that all samples find the same state.
func (s *soak) runInterval(ctx context.Context, end time.Time) error {
	if err := s.load.Deploy(ctx, podsPerDeploy); err != nil {
		return err
	}
	for isFirst := true; isFirst || time.Now().Before(end); isFirst = false {
		if err := s.load.Publish(ctx); err != nil {
			return err
		}
		for range churn.CycleLength {
			if err := s.load.RunClients(ctx, 1); err != nil {
				return err
			}
			harness.Sleep(ctx, min(clientPause, time.Until(end)))
		}
	}
	return s.load.Finish(ctx)
}

func (s *soak) restart(ctx context.Context, kills bool) error {
	n := s.cluster.Nodes[len(s.cluster.Nodes)-1]
	if kills {
		s.stage.Say("killing and starting %s", n.ID)
		n.Kill()
	} else {
		s.stage.Say("restarting %s", n.ID)
		if err := n.Stop(); err != nil {
			return err
		}
	}
	if err := n.Start(ctx); err != nil {
		return err
	}
	return s.cluster.AwaitWhole(ctx, time.Minute, nil)
}

func (s *soak) judge() (err error) {
	for _, n := range s.cluster.Nodes[:len(s.cluster.Nodes)-1] {
		for _, t := range trendsOf(s.samples[n.ID]) {
			s.stage.Say("%s: %v", n.ID, t)
			if t.rises() {
				err = errors.Join(err, fmt.Errorf("%s rises: %v", n.ID, t))
			}
		}
	}
	return err
}
