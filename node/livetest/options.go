package livetest

import (
	"errors"
	"path/filepath"
	"time"

	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node/live"
)

const certificateLifetime = 30 * 24 * time.Hour

// Options configure a cluster.
type Options struct {
	// TLS makes the nodes require TLS, with certificates from a new authority. See ClientTLS.
	TLS bool
	// Configure, if set, can change a node's configuration before each of its starts.
	Configure func(*live.Config)
}

func (c *Cluster) certsDir() string { return filepath.Join(c.dir, "certs") }

// ClientTLS returns the value for client.Config.TLSFiles. Unless principal is empty, it includes
// a new client certificate for that name.
func (c *Cluster) ClientTLS(principal string) (tlsnet.Files, error) {
	switch {
	case c.authority == nil:
		return tlsnet.Files{}, errors.New("the cluster was started without Options.TLS")
	case principal == "":
		return tlsnet.Files{CA: tlsnet.ClientFiles(c.certsDir(), "").CA}, nil
	}
	return c.authority.IssueClient(principal, certificateLifetime)
}

// configure applies the options to a node that is about to start.
func (c *Cluster) configure(cfg *live.Config) error {
	if c.authority != nil {
		files, err := c.authority.IssueNode(cfg.ID, nil, certificateLifetime)
		if err != nil {
			return err
		}
		cfg.TLS = &tlsnet.Config{Files: files}
	}
	if c.options.Configure != nil {
		c.options.Configure(cfg)
	}
	return nil
}
