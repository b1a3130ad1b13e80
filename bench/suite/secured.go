package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/tapedeck/tapedeck/client"
)

// tools/release.sh leaves this file out, because the client of release 1 has no TLS.
func init() { newSecurity = createCredentials }

// credentials is a directory with certificates and the admin token.
type credentials struct{ binary, dir string }

func createCredentials(ctx context.Context, binary, dir string) (security, error) {
	c := credentials{binary, dir}
	args := []string{"certs", "create", "--dir", dir}
	for i := range nodeCount {
		args = append(args, "--node", nodeName(i)+"=127.0.0.1")
	}
	if _, err := c.run(ctx, args...); err != nil {
		return nil, err
	}
	return c, os.WriteFile(c.file("admin.token"), []byte(rand.Text()+rand.Text()), 0o600)
}

func (c credentials) file(name string) string { return filepath.Join(c.dir, name) }

func (c credentials) run(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, c.binary, args...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("tapedeck %s: %s", args[0], exit.Stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func (c credentials) nodeFlags(node string) []string {
	return []string{"--tls-ca", c.file("ca.crt"), "--admin-token-file", c.file("admin.token"),
		"--tls-cert", c.file("node-" + node + ".crt"), "--tls-key", c.file("node-" + node + ".key")}
}

// authorize gives the load a created token, which unlike the admin token is subject to permissions.
func (c credentials) authorize(ctx context.Context, cfg *client.Config) (err error) {
	admin := func(command string) (string, error) {
		return c.run(ctx, append(strings.Fields(command), "--server", strings.Join(cfg.Addresses, ","),
			"--tls-ca", c.file("ca.crt"), "--token-file", c.file("admin.token"))...)
	}
	cfg.TLSFiles.CA = c.file("ca.crt")
	cfg.Token, err = admin("token create load")
	for _, permissions := range []string{"publish,consume,manage *", "monitor"} {
		if err == nil {
			_, err = admin("acl grant load " + permissions)
		}
	}
	return err
}
