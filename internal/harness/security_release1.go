//go:build release1

package harness

import (
	"context"
	"errors"

	"github.com/tapedeck/tapedeck/client"
)

// Security is always nil.
type Security struct{}

func (*Cluster) secure() error                            { return errors.ErrUnsupported }
func (*Cluster) AuthorizeLoad(context.Context) error      { return nil }
func (*Security) serveFlags(string) ([]string, error)     { return nil, nil }
func (*Security) cliFlags() []string                      { return nil }
func (*Security) asAdmin(cfg client.Config) client.Config { return cfg }
func (*Security) LoadConfig(addresses ...string) client.Config {
	return client.Config{Addresses: addresses}
}
