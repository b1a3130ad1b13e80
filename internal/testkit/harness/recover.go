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
	var lost []string
	for _, n := range c.others(survivor) {
		n.Kill()
		lost = append(lost, n.ID)
	}
	// The command refuses until the lost nodes have been silent for some seconds.
	return c.Await(ctx, recoveryPatience, func(ctx context.Context) error {
		return NewCLI(c.Bin, survivor).RunAll(ctx, "cluster recover --yes --lost "+strings.Join(lost, ","))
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
