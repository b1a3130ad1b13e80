package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/net/tlsnet"
)

// tlsRun follows the procedures in docs/operations/tls.md.
type tlsRun struct {
	*harness.Cluster
	nextDir string // of the second CA
}

func (s *stage) moveToTLS(ctx context.Context) error {
	s.Secured = true
	c, err := s.NewCluster(s.nodes)
	if err != nil {
		return err
	}
	r := tlsRun{c, filepath.Join(s.Dir, "next-certs")}
	c.Security.NodeLevel = harness.Plaintext
	if err := r.switchClients(false); err != nil {
		return err
	}
	return s.runProcedure(ctx, c, []procedureStep{
		{"restart each node with --tls-allow-plaintext", r.restartAll(harness.OptionalTLS)},
		{"switch the clients to TLS", func(context.Context) error { return r.switchClients(true) }},
		{"restart each node with TLS only and authentication", r.restartAll(harness.FullySecured)},
		{"give the load its own token", c.AuthorizeLoad},
		{"renew the certificates", r.reloading(func(ctx context.Context) error { return r.issue(ctx, c.Security.Dir) })},
		{"trust a second CA", r.reloading(r.addAuthority)},
		{"install its certificates", r.reloading(r.installNext)},
		{"remove the first CA", r.reloading(func(context.Context) error {
			return concatenate(c.Security.CAFile(), filepath.Join(r.nextDir, "ca.crt"))
		})},
		{"check that old certificates and plaintext are refused", r.checkRefusals},
	})
}

func (r tlsRun) switchClients(secure bool) error {
	r.Security.PlaintextClients.Store(!secure)
	return r.Connect()
}

func (r tlsRun) restartAll(level harness.SecurityLevel) func(context.Context) error {
	return func(ctx context.Context) error {
		r.Security.NodeLevel = level
		for _, n := range r.Nodes {
			if err := n.RestartGracefully(ctx); err != nil {
				return err
			}
		}
		return nil
	}
}

// reloading returns a step that changes files and waits until every node has loaded them.
func (r tlsRun) reloading(change func(context.Context) error) func(context.Context) error {
	reloads := func(n *harness.Node) int { return bytes.Count(n.Process().Said(), []byte("reloaded the TLS files")) }
	return func(ctx context.Context) error {
		before := map[*harness.Node]int{}
		for _, n := range r.Nodes {
			before[n] = reloads(n)
		}
		if err := change(ctx); err != nil {
			return err
		}
		return r.Await(ctx, time.Minute, func(context.Context) error {
			if i := slices.IndexFunc(r.Nodes, func(n *harness.Node) bool { return reloads(n) == before[n] }); i >= 0 {
				return fmt.Errorf("node %s did not reload its files", r.Nodes[i].ID)
			}
			return nil
		})
	}
}

func (r tlsRun) issue(ctx context.Context, dir string) error {
	return harness.NewCLI(r.Bin).RunAll(ctx, "certs create --renew --client load --node "+r.Peers()+" --dir "+dir)
}

func (r tlsRun) addAuthority(context.Context) error {
	if _, err := tlsnet.OpenAuthority(r.nextDir); err != nil {
		return err
	}
	return concatenate(r.Security.CAFile(), r.Security.CAFile(), filepath.Join(r.nextDir, "ca.crt"))
}

func (r tlsRun) installNext(ctx context.Context) error {
	err := r.issue(ctx, r.nextDir)
	for _, n := range r.Nodes {
		from, to := tlsnet.NodeFiles(r.nextDir, model.NodeID(n.ID)), tlsnet.NodeFiles(r.Security.Dir, model.NodeID(n.ID))
		err = errors.Join(err, concatenate(to.Cert, from.Cert), concatenate(to.Key, from.Key))
	}
	return err
}

// concatenate overwrites a file in place, as cp does.
func concatenate(to string, from ...string) error {
	var all []byte
	for _, path := range from {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		all = append(all, text...)
	}
	return os.WriteFile(to, all, 0o600)
}

func (r tlsRun) checkRefusals(ctx context.Context) (err error) {
	certificate := func(dir string) string {
		f := tlsnet.ClientFiles(dir, "load")
		return fmt.Sprintf(" --tls-ca %s --tls-cert %s --tls-key %s", r.Security.CAFile(), f.Cert, f.Key)
	}
	for _, n := range r.Nodes {
		bare, whoami := harness.NewCLI(r.Bin), "whoami --server "+n.Address
		err = errors.Join(err,
			bare.ExpectOutput(ctx, whoami+certificate(r.nextDir), "cert:load"),
			bare.ExpectRefusal(ctx, whoami+certificate(r.Security.Dir), "unknown certificate authority"),
			bare.ExpectRefusal(ctx, whoami, "requires TLS"))
	}
	return err
}
