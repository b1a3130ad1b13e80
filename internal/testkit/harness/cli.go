package harness

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"time"
)

const cliTimeout = time.Minute

// CLI runs the commands of one tapedeck binary against the given nodes.
type CLI struct {
	bin   string
	nodes []*Node
}

// NewCLI returns a binary's command line. Without nodes, commands get no --server.
func NewCLI(bin string, nodes ...*Node) CLI { return CLI{bin, nodes} }

// CLI returns the command line for the cluster's present nodes.
func (c *Cluster) CLI() CLI { return CLI{c.Bin, c.Nodes} }

// Run returns a command's stdout. Arguments are separated by spaces. An error includes stderr.
func (c CLI) Run(ctx context.Context, command, stdin string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, cliTimeout)
	defer cancel()
	args := strings.Fields(command)
	for _, n := range c.nodes {
		args = append(args, "--server", n.Address)
	}
	if len(c.nodes) > 0 {
		args = append(args, c.nodes[0].Cluster.Security.cliFlags()...)
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, c.bin, args...)
	cmd.Stdin, cmd.Stderr, cmd.SysProcAttr = strings.NewReader(stdin), &stderr, ChildAttributes()
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", c.bin, command, err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(out), nil
}

// RunAll runs commands until one fails.
func (c CLI) RunAll(ctx context.Context, commands ...string) error {
	for _, command := range commands {
		if _, err := c.Run(ctx, command, ""); err != nil {
			return err
		}
	}
	return nil
}

// ExpectOutput runs a command that must succeed and print the given text.
func (c CLI) ExpectOutput(ctx context.Context, command, want string) error {
	out, err := c.Run(ctx, command, "")
	if err == nil && !strings.Contains(out, want) {
		return fmt.Errorf("%s %s did not print %q: %s", c.bin, command, want, out)
	}
	return err
}

// ExpectRefusal runs a command that must fail and print each of the given texts.
func (c CLI) ExpectRefusal(ctx context.Context, command string, want ...string) error {
	out, err := c.Run(ctx, command, "")
	if err == nil {
		return fmt.Errorf("%s was not refused: %s", command, out)
	}
	for _, text := range want {
		if !strings.Contains(err.Error(), text) {
			return fmt.Errorf("the error does not mention %q: %w", text, err)
		}
	}
	return nil
}
