package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/tlsnet/certs"
)

// tlsRun follows the procedures in docs/operations/tls.md.
type tlsRun struct {
	*cluster
	nextDir string // of the second CA
}

func (s *stage) moveToTLS(ctx context.Context) error {
	s.secure = true
	c, err := s.cluster(ctx, s.nodes)
	if err != nil {
		return err
	}
	r := tlsRun{c, filepath.Join(s.dir, "next-certs")}
	c.security.nodeLevel = plaintext
	if err := r.switchClients(false); err != nil {
		return err
	}
	return s.runProcedure(ctx, c, []procedureStep{
		{"restart each node with --tls-allow-plaintext", r.restartAll(optionalTLS)},
		{"switch the clients to TLS", func(context.Context) error { return r.switchClients(true) }},
		{"restart each node with TLS only and authentication", r.restartAll(fullySecured)},
		{"give the load its own token", c.authorizeLoad},
		{"renew the certificates", r.reloading(func(ctx context.Context) error { return r.issue(ctx, c.security.dir) })},
		{"trust a second CA", r.reloading(r.addAuthority)},
		{"install its certificates", r.reloading(r.installNext)},
		{"remove the first CA", r.reloading(func(context.Context) error {
			return concatenate(c.security.caFile(), filepath.Join(r.nextDir, "ca.crt"))
		})},
		{"check that old certificates and plaintext are refused", r.checkRefusals},
	})
}

func (r tlsRun) switchClients(secure bool) (err error) {
	r.security.plaintextClients.Store(!secure)
	for _, n := range r.nodes {
		err = errors.Join(err, n.connect())
	}
	return err
}

func (r tlsRun) restartAll(level securityLevel) func(context.Context) error {
	return func(ctx context.Context) error {
		r.security.nodeLevel = level
		for _, n := range r.nodes {
			if err := n.restartGracefully(ctx); err != nil {
				return err
			}
		}
		return nil
	}
}

// reloading returns a step that changes files and waits until every node has loaded them.
func (r tlsRun) reloading(change func(context.Context) error) func(context.Context) error {
	reloads := func(n *node) int {
		log, _ := os.ReadFile(n.process().log)
		return strings.Count(string(log), "reloaded the TLS files")
	}
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		before := map[*node]int{}
		for _, n := range r.nodes {
			before[n] = reloads(n)
		}
		if err := change(ctx); err != nil {
			return err
		}
		for _, n := range r.nodes {
			for reloads(n) == before[n] {
				if !sleep(ctx, 100*time.Millisecond) {
					return fmt.Errorf("node %s did not reload its files", n.id)
				}
			}
		}
		return nil
	}
}

func (r tlsRun) issue(ctx context.Context, dir string) error {
	return cli{bin: r.bin}.runAll(ctx, "certs create --renew --client load --node "+r.peers()+" --dir "+dir)
}

func (r tlsRun) addAuthority(context.Context) error {
	if _, err := certs.Open(r.nextDir); err != nil {
		return err
	}
	return concatenate(r.security.caFile(), r.security.caFile(), filepath.Join(r.nextDir, "ca.crt"))
}

func (r tlsRun) installNext(ctx context.Context) error {
	err := r.issue(ctx, r.nextDir)
	for _, n := range r.nodes {
		from, to := certs.NodeFiles(r.nextDir, model.NodeID(n.id)), certs.NodeFiles(r.security.dir, model.NodeID(n.id))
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
		f := certs.ClientFiles(dir, "load")
		return fmt.Sprintf(" --tls-ca %s --tls-cert %s --tls-key %s", r.security.caFile(), f.Cert, f.Key)
	}
	for _, n := range r.nodes {
		bare, whoami := cli{bin: r.bin}, "whoami --server "+n.address
		err = errors.Join(err,
			bare.expectOutput(ctx, whoami+certificate(r.nextDir), "cert:load"),
			bare.expectRefusal(ctx, whoami+certificate(r.security.dir), "unknown certificate authority"),
			bare.expectRefusal(ctx, whoami, "requires TLS"))
	}
	return err
}
