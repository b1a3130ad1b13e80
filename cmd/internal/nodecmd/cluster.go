package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/osdisk"
	"github.com/tapedeck/tapedeck/node/live"
)

// Consecutive lists count addresses from the given one on, by port; with port 0
// all are free ones.
func Consecutive(first string, count int) ([]string, error) {
	host, portText, err := net.SplitHostPort(first)
	if err != nil {
		return nil, err
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil || port > 0 && port+uint64(count) > 1<<16 {
		return nil, fmt.Errorf("%q: every node needs a numeric port of at most 65535", first)
	}
	out := make([]string, count)
	for i := range out {
		if at := port; at != 0 {
			at += uint64(i)
			out[i] = net.JoinHostPort(host, strconv.FormatUint(at, 10))
		} else {
			out[i] = net.JoinHostPort(host, "0")
		}
	}
	return out, nil
}

// Cluster is several nodes in this process.
type Cluster struct {
	Nodes  []*LocalNode
	failed chan *LocalNode
	temp   string // removed by stop; empty: none
	down   map[*LocalNode]bool
	done   chan struct{} // closed by stop
}

// ClusterData is where the nodes of a cluster keep their data, and by which engine.
type ClusterData struct {
	Dir     string // empty: a temporary folder
	Journal string
	memory  int64 // bytes for all nodes together; 0: unlimited
	storage storageFlags
	pubsub  pubsubFlags

	pushAllow []string
	kafka     []live.KafkaConfig // by node; empty: no Kafka listeners
}

// StartCluster starts one node per address, with data in folders of data's.
func StartCluster(addresses []string, data ClusterData, origins []string, log *slog.Logger, hosts ...string,
) (_ *Cluster, err error) {
	c := &Cluster{failed: make(chan *LocalNode, len(addresses)), down: map[*LocalNode]bool{}, done: make(chan struct{})}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Stop(time.Second))
			closeKafka(data.kafka)
		}
	}()
	dir := data.Dir
	if dir == "" {
		if c.temp, err = temporary.make("tapedeck-"); err != nil {
			return nil, fmt.Errorf("create a temporary directory: %w", err)
		}
		dir = c.temp
	}
	// All ports are taken before the first node starts, since each must know all addresses.
	listeners := make([]net.Listener, 0, len(addresses))
	peers := make([]model.Node, 0, len(addresses))
	for i, address := range addresses {
		l, err := net.Listen("tcp", address)
		if err != nil {
			closeAll(listeners)
			return nil, fmt.Errorf("%w; choose other ports with --listen", err)
		}
		listeners = append(listeners, l)
		peers = append(peers, model.Node{ID: model.NodeID(fmt.Sprintf("n%d", i+1)), Address: l.Addr().String()})
	}
	for i, l := range listeners {
		var kafka live.KafkaConfig
		if len(data.kafka) > 0 {
			kafka = data.kafka[i]
		}
		n, err := data.storage.startNode(live.Config{
			ID: peers[i].ID, Peers: peers, Listener: l, AllowedOrigins: origins, Log: log,
			AllowedHosts: hosts, Adapter: data.pubsub.adapter(), Kafka: kafka,
			AllowSingleReplica: true,
			Push:               live.PushConfig{Allow: data.pushAllow},
			Memory:             data.memory / int64(len(peers)), OpenFiles: osdisk.DescriptorLimit() / len(peers),
		}, filepath.Join(dir, string(peers[i].ID)), data.Journal)
		if err != nil {
			closeAll(listeners[i:])
			return nil, err
		}
		c.Nodes = append(c.Nodes, n)
		go func() {
			select {
			case <-n.Failed():
				c.failed <- n
			case <-c.done:
			}
		}()
	}
	return c, nil
}

func closeAll(listeners []net.Listener) {
	for _, l := range listeners {
		if l != nil {
			_ = l.Close()
		}
	}
}

// WaitReady waits for all nodes. One that fails may leave the others without a majority,
// and they would wait for it.
func (c *Cluster) WaitReady(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ready := make(chan error, 1)
	go func() {
		for _, n := range c.Nodes {
			if err := n.WaitReady(ctx); err != nil {
				ready <- err
				return
			}
		}
		ready <- nil
	}()
	select {
	case err := <-ready:
		return err
	case n := <-c.failed:
		return fmt.Errorf("node %s stopped: %w", n.ID(), n.Failure())
	}
}

// Kill ends one node as if its process had been killed.
func (c *Cluster) Kill(n *LocalNode) {
	c.down[n] = true
	n.Kill()
}

// Stop ends all nodes together and removes a temporary folder; once.
func (c *Cluster) Stop(within time.Duration) error {
	select {
	case <-c.done:
		return nil
	default:
		close(c.done)
	}
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	errs := make([]error, len(c.Nodes))
	each := func(do func(i int, n *LocalNode)) {
		var all sync.WaitGroup
		for i, n := range c.Nodes {
			if !c.down[n] {
				all.Go(func() { do(i, n) })
			}
		}
		all.Wait()
	}
	each(func(_ int, n *LocalNode) { n.Drain(ctx) })
	each(func(i int, n *LocalNode) { errs[i] = n.Shutdown(ctx) })
	if c.temp != "" {
		return errors.Join(errors.Join(errs...), temporary.remove(c.temp))
	}
	return errors.Join(errs...)
}
