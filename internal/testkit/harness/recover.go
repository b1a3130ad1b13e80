package harness

import (
	"context"
	"errors"
	"strings"
	"time"
)

// recoveryPatience is how long a step of a recovery may take on a busy machine.
const recoveryPatience = 2 * time.Minute

// Recover kills all nodes but one, and continues the cluster from that survivor as an operator would.
func (c *Cluster) Recover(ctx context.Context, survivor *Node) error {
	return c.confirmRecovery(ctx, survivor, c.killOthers(survivor))
}

// killOthers returns the flags that recover without the killed nodes.
func (c *Cluster) killOthers(survivor *Node) (flags string) {
	var names []string
	for _, n := range c.others(survivor) {
		n.Kill()
		names = append(names, n.ID)
	}
	return " --lost " + strings.Join(names, ",") + " --yes"
}

// RecoverAsRelease5 is Recover with the only steps that release 0.5.0 has.
func (c *Cluster) RecoverAsRelease5(ctx context.Context, survivor *Node) error {
	flags := c.killOthers(survivor)
	if err := survivor.Stop(); err != nil {
		return err
	}
	if err := NewCLI(c.Bin).RunAll(ctx, "node recover --data "+survivor.Data+flags); err != nil {
		return err
	}
	if err := survivor.Start(ctx); err != nil {
		return err
	}
	return c.confirmRecovery(ctx, survivor, flags)
}

func (c *Cluster) confirmRecovery(ctx context.Context, survivor *Node, flags string) error {
	// The command refuses until the lost nodes have been silent for some seconds.
	return c.Await(ctx, recoveryPatience, func(ctx context.Context) error {
		return NewCLI(c.Bin, survivor).RunAll(ctx, "cluster recover"+flags)
	})
}

// ReplaceLost starts the nodes that Recover has killed with empty directories, and waits for their replicas.
func (c *Cluster) ReplaceLost(ctx context.Context, survivor *Node) error {
	for _, n := range c.others(survivor) {
		if err := errors.Join(n.Wipe(), n.Launch()); err != nil {
			return err
		}
	}
	return c.Await(ctx, recoveryPatience, func(ctx context.Context) error {
		return NewCLI(c.Bin, survivor).RunAll(ctx, "cluster wait")
	})
}

func (c *Cluster) others(than *Node) (others []*Node) {
	for _, n := range c.Nodes {
		if n != than {
			others = append(others, n)
		}
	}
	return others
}
