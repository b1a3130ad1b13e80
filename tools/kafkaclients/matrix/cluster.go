package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
	"github.com/tapedeck/tapedeck/internal/testkit/realkafka"
)

const (
	nodeCount = 3
	// intervalPerClient keeps the load the same for any number of clients. An overloaded cluster looks like a stall.
	intervalPerClient = 35 * time.Millisecond
)

type node struct {
	harness.Server
	name   string
	broker string // the address for Kafka clients
}

func nodeName(index int) string { return "n" + strconv.Itoa(index+1) }

// startCluster starts the nodes, names them in the environment, and creates the topics.
func (r *processRun) startCluster(ctx context.Context) error {
	start := r.startTapedeck
	if r.kafka {
		start = r.startKafka
	}
	variables, err := start(ctx)
	if err != nil {
		return err
	}
	var addresses []string
	for _, n := range r.nodes {
		addresses = append(addresses, n.broker)
	}
	variables[brokersVariable] = strings.Join(addresses, ",")
	interval := max(defaultInterval, intervalPerClient*time.Duration(len(r.fleet)))
	variables[intervalVariable] = fmt.Sprint(interval.Milliseconds())
	for name, value := range variables {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	if r.store != nil {
		if err := r.createArchive(ctx); err != nil {
			return err
		}
	}
	return r.createTopics(ctx)
}

func (r *processRun) startTapedeck(ctx context.Context) (variables map[string]string, err error) {
	var flags []string
	if faults[r.fault].needsStore {
		r.store = startStore()
		r.stage.Defer(r.store.Close)
		flags = []string{"--object-store", r.store.url()}
	}
	if faults[r.fault].upgrades {
		r.stage.Bin = r.old
	}
	r.stage.Secured = r.secured
	c, err := r.stage.NewCluster(nodeCount, flags...)
	if err != nil {
		return nil, err
	}
	c.Env = os.Environ() // without the drivers' variables
	r.tapedeck = c
	addresses, err := ports.Reserve(nodeCount)
	if err != nil {
		return nil, err
	}
	for i, n := range c.Nodes {
		n.Flags = []string{"--kafka-listen", addresses[i]}
		r.nodes = append(r.nodes, node{Server: n, name: n.ID, broker: addresses[i]})
	}
	if err := c.Start(ctx); err != nil {
		return nil, err
	}
	variables = map[string]string{serversVariable: strings.Join(c.Addresses(), ","), tokenVariable: "", caVariable: ""}
	if r.secured {
		variables[caVariable] = c.Security.CAFile()
		variables[tokenVariable], err = c.Security.LoadConfig().TokenSource(ctx)
	}
	return variables, err
}

func (r *processRun) startKafka(ctx context.Context) (variables map[string]string, _ error) {
	nodes, err := realkafka.StartCluster(ctx, r.stage, nodeCount, "min.insync.replicas=2",
		"share.coordinator.state.topic.min.isr=2")
	for i, n := range nodes {
		r.nodes = append(r.nodes, node{Server: n, name: nodeName(i), broker: n.Address})
	}
	// The empty values replace any in the user's environment.
	return map[string]string{serversVariable: "", tokenVariable: ""}, err
}

func (r *processRun) topics() (topics []string) {
	for _, t := range r.fleet {
		topics = append(topics, t.names.topic())
	}
	return topics
}

func (r *processRun) createTopics(ctx context.Context) error {
	kafka, err := connectFranz()
	if err != nil {
		return err
	}
	defer kafka.Close()
	created, err := kadm.NewClient(kafka).CreateTopics(ctx, partitions, nodeCount, nil, r.topics()...)
	return errors.Join(err, created.Error())
}

// chooseLeader returns a node that leads a partition of as many clients as possible. The seed breaks ties.
func (r *processRun) chooseLeader(ctx context.Context) (node, error) {
	kafka, err := connectFranz()
	if err != nil {
		return node{}, err
	}
	defer kafka.Close()
	metadata, err := kadm.NewClient(kafka).Metadata(ctx, r.topics()...)
	if err != nil {
		return node{}, err
	}
	topicsLed := map[string]int{} // by the broker's address
	for _, broker := range metadata.Brokers {
		address := net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
		isLed := func(p kadm.PartitionDetail) bool { return p.Leader == broker.NodeID }
		for _, topic := range metadata.Topics {
			if slices.ContainsFunc(topic.Partitions.Sorted(), isLed) {
				topicsLed[address]++
			}
		}
	}
	var chosen node
	for _, i := range r.rng.Perm(nodeCount) {
		if topicsLed[r.nodes[i].broker] > topicsLed[chosen.broker] {
			chosen = r.nodes[i]
		}
	}
	if chosen.Server == nil {
		return chosen, errors.New("no partition has a leader")
	}
	r.stage.Say("%s leads partitions of %d of the %d clients", chosen.name, topicsLed[chosen.broker], len(r.fleet))
	return chosen, nil
}
