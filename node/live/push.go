package live

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/osdisk"
	"github.com/tapedeck/tapedeck/internal/egress"
)

// PushConfig lets a node post the messages of push subscriptions. The zero value turns push off.
type PushConfig struct {
	// Allow lists the permitted destinations: IP addresses, CIDR ranges, "loopback", "public", host names
	// and *.domain. A name permits only its public addresses. Give every node the same list.
	Allow []string
	// Resolve and Dial replace the system's resolver and TCP. Dial gets only permitted IP addresses.
	Resolve func(ctx context.Context, host string) ([]netip.Addr, error)
	Dial    func(ctx context.Context, network, address string) (net.Conn, error)
}

// Validate checks the entries of Allow.
func (c PushConfig) Validate() error {
	_, err := c.dialer()
	return err
}

func (c PushConfig) dialer() (*egress.Dialer, error) {
	allowlist, err := egress.Parse(c.Allow)
	if err != nil {
		return nil, fmt.Errorf("push-allow: %w", err)
	}
	return &egress.Dialer{Allowlist: allowlist, Resolve: c.Resolve, Dial: c.Dial}, nil
}

// pushConnections returns the number of file descriptors that the node reserves for push requests.
func (cfg Config) pushConnections() int {
	const most = 8 * model.MaxPushConcurrency
	if len(cfg.Push.Allow) == 0 {
		return 0
	}
	if cfg.OpenFiles == 0 {
		cfg.OpenFiles = osdisk.DescriptorLimit()
	}
	connections := min(cfg.OpenFiles/8, most)
	if cfg.Memory > 0 {
		// Each connection allows a worker a turn, and so a pull that reads up to 1 MiB or one batch.
		connections = min(connections, int(cfg.Memory>>20))
	}
	return max(1, connections)
}
