package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const (
	healTimeout = 3 * time.Minute
	idleTopic   = "idle" // adds partitions, so that even counts mean something
)

// healing is a cluster under load that has to repair or balance itself.
type healing struct {
	*nemesis
	spares []*harness.Node // not started yet
}

// heal starts the first nodes of a cluster, calls change under load, and checks the history.
func (s *stage) heal(ctx context.Context, nodes, spares, racks int, change func(healing) error) error {
	c, err := s.NewCluster(nodes+spares, "--repair-after", "5s", "--segment-size", "1MiB")
	if err != nil {
		return err
	}
	for i := 0; i < len(c.Nodes) && racks > 0; i++ {
		c.Nodes[i].Flags = append(c.Nodes[i].Flags, "--rack", fmt.Sprint("r", i%racks+1))
	}
	h := healing{spares: c.Nodes[nodes:]}
	c.Nodes = slices.Clip(c.Nodes[:nodes])
	if h.nemesis, err = s.begin(ctx, c, s.steady(3, 2)); err != nil {
		return err
	}
	if err := h.c.CLI().RunAll(ctx, "topic create "+idleTopic+" --partitions 18", "cluster rebalance"); err != nil {
		return err
	}
	if err := change(h); err != nil {
		return errors.Join(err, h.c.Dead())
	}
	if err := h.l.awaitProgress(ctx, time.Minute); err != nil {
		return err
	}
	return h.end(ctx)
}

func (s *stage) oneOfFour(ctx context.Context) error {
	return s.heal(ctx, 4, 0, 0, func(h healing) error { return h.lose(ctx, h.c.Nodes[0]) })
}

func (s *stage) loseRack(ctx context.Context) error {
	return s.heal(ctx, 6, 0, 3, func(h healing) error {
		if err := h.c.CLI().ExpectOutput(ctx, "topic get "+topicName, "survives the loss of any one rack"); err != nil {
			return err
		}
		if err := h.lose(ctx, h.c.Nodes[0], h.c.Nodes[3]); err != nil {
			return err
		}
		return h.c.CLI().ExpectOutput(ctx, "topic get "+topicName, "does NOT survive the loss of a rack")
	})
}

// grow adds three nodes, and then changes the replication factor of the loaded topic.
func (s *stage) grow(ctx context.Context) error {
	return s.heal(ctx, 3, 3, 0, func(h healing) error {
		h.c.Nodes = append(h.c.Nodes, h.spares...)
		for _, n := range h.spares {
			if err := n.Start(ctx); err != nil {
				return err
			}
		}
		s.Say("started three more nodes")
		if err := h.awaitEven(ctx); err != nil {
			return err
		}
		for _, replicas := range []string{"5", "1", "3"} {
			if err := h.c.CLI().RunAll(ctx, "topic update "+topicName+" --replicas "+replicas, "cluster wait"); err != nil {
				return err
			}
			s.Say("%s has a replication factor of %s", topicName, replicas)
		}
		return h.awaitEven(ctx)
	})
}

// lose destroys nodes and issues no command until the cluster has healed.
func (h healing) lose(ctx context.Context, lost ...*harness.Node) error {
	h.c.Nodes = slices.DeleteFunc(slices.Clone(h.c.Nodes), func(n *harness.Node) bool { return slices.Contains(lost, n) })
	for _, n := range lost {
		n.Kill()
		if err := n.Wipe(); err != nil {
			return err
		}
		h.Say("killed %s and deleted its data", n.ID)
	}
	for _, want := range []bool{true, false} {
		if err := h.atRisk(ctx, h.c.Nodes[0], want); err != nil {
			return err
		}
	}
	if err := h.awaitEven(ctx); err != nil {
		return err
	}
	for _, n := range lost {
		if err := h.c.CLI().RunAll(ctx, "node remove "+n.ID); err != nil {
			return err
		}
	}
	return nil
}

func (h healing) awaitEven(ctx context.Context) error {
	return h.c.Await(ctx, healTimeout, h.checkEven)
}

// checkEven requires that only running nodes vote, that every partition is fully replicated, and that
// replicas and actual leaders are within 10% or one of even.
func (h healing) checkEven(ctx context.Context) error {
	replicas, leaders := map[string]int{}, map[string]int{}
	for _, n := range h.c.Nodes {
		replicas[n.ID], leaders[n.ID] = 0, 0
	}
	view, err := h.c.Describe(ctx)
	if err != nil {
		return err
	}
	for _, g := range view.GetGroups() {
		for _, r := range g.GetReplicas() {
			if _, running := replicas[r.GetNode()]; g.GetChanging() || !running && !r.GetLearner() {
				return fmt.Errorf("a group is changing or has a voter on a lost node: %v", g)
			}
		}
	}
	for _, name := range []string{topicName, idleTopic} {
		t, err := h.c.Nodes[0].Client.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: name})
		if err != nil {
			return err
		}
		for _, p := range t.GetPartitions() {
			if p.GetAtRisk() || p.GetError() != nil || len(p.GetReplicas()) != int(t.GetReplicas()) {
				return fmt.Errorf("%s is not fully replicated: %v", name, p)
			}
			leaders[p.GetLeader()]++
			for _, n := range p.GetReplicas() {
				replicas[n]++
			}
		}
	}
	counts := strings.ReplaceAll(fmt.Sprint("replicas ", replicas, ", leaders ", leaders), "map", "")
	if !even(replicas) || !even(leaders) {
		return errors.New("not even: " + counts)
	}
	h.Say("fully replicated and even: %s", counts)
	return nil
}

func even(counts map[string]int) bool {
	sum := 0
	for _, n := range counts {
		sum += n
	}
	mean := float64(sum) / float64(len(counts))
	return !slices.ContainsFunc(slices.Collect(maps.Values(counts)), func(n int) bool {
		return math.Abs(float64(n)-mean) > max(1, mean/10)
	})
}
