package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

// addressRun joins and moves nodes. No node's flags are updated for another node's change.
type addressRun struct {
	*stage
	c *harness.Cluster
}

func (s *stage) changeAddresses(ctx context.Context) error {
	c, err := s.NewCluster(s.nodes)
	if err != nil {
		return err
	}
	for _, n := range c.Nodes {
		n.Membership = "--peers=" + c.Peers()
	}
	r, n1, n2, n3 := addressRun{s, c}, c.Nodes[0], c.Nodes[1], c.Nodes[2]
	added := &harness.Node{Cluster: c, ID: "added", Data: filepath.Join(s.Dir, "added")}
	return s.runProcedure(ctx, c, []procedureStep{
		{"move n3", func(ctx context.Context) error { return r.move(ctx, n3) }},
		{"add a node with --join n2", func(ctx context.Context) error {
			added.Membership, c.Nodes = "--join="+n2.Address, append(c.Nodes, added)
			return r.move(ctx, added)
		}},
		{"move n2, whose --peers has the old address of n3", func(ctx context.Context) error { return r.move(ctx, n2) }},
		{"move the added node, whose --join is out of date", func(ctx context.Context) error { return r.move(ctx, added) }},
		{"restart n1, whose --peers has only old addresses", n1.RestartGracefully},
		{"replace n3 at another address, with an empty directory and --join", func(ctx context.Context) error {
			n3.Membership = "--join=" + n1.Address
			return errors.Join(n3.Stop(), os.RemoveAll(n3.Data), r.move(ctx, n3))
		}},
	})
}

// move starts a node at a new address and waits until the cluster reports that address.
func (r addressRun) move(ctx context.Context, n *harness.Node) error {
	free, err := ports.Reserve(1)
	if err != nil {
		return err
	}
	n.Membership = strings.Replace(n.Membership, n.ID+"="+n.Address, n.ID+"="+free[0], 1)
	n.Address = free[0]
	if err := errors.Join(n.Connect(), n.RestartGracefully(ctx)); err != nil {
		return err
	}
	return r.c.Await(ctx, time.Minute, func(ctx context.Context) error {
		return r.c.CLI().ExpectOutput(ctx, "node list", n.Address)
	})
}
