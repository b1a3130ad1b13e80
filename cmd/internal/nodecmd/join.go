package nodecmd

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/connectnet"
)

// joinFlags are the alternative to --peers.
type joinFlags struct {
	Join          []string `help:"Join the cluster of these nodes, instead of listing --peers." placeholder:"HOST:PORT"`
	JoinClusterID string   `help:"With --join, accept only the cluster with this ID." placeholder:"ID"`
	PeerAddress   string   `help:"With --join, the address that peers dial (default: --listen)." placeholder:"HOST:PORT"`
}

func (c *ServeCmd) validateJoin() error {
	switch {
	case len(c.Join) == 0 && (c.JoinClusterID != "" || c.PeerAddress != ""):
		return errors.New("--join-cluster-id and --peer-address require --join")
	case len(c.Join) == 0 && len(c.Peers) == 0 && c.ID != "" && c.Data != "": // the parser reports those two
		return errors.New("missing flags: --peers to list the cluster's nodes, or --join to name one of a running cluster")
	case len(c.Join) == 0:
		return nil
	case len(c.Peers) > 0 || c.Bootstrap:
		return errors.New("--join cannot be combined with --peers or --bootstrap")
	}
	for _, address := range c.Join {
		if err := connectnet.ValidateAdvertise(address); err != nil {
			return fmt.Errorf("--join: %w", err)
		}
	}
	if _, err := strconv.ParseUint(c.JoinClusterID, 16, 64); c.JoinClusterID != "" && (err != nil ||
		len(c.JoinClusterID) != 16) {
		return errors.New("--join-cluster-id must be 16 hexadecimal digits; print it with: tapedeck cluster id")
	}
	if address := c.peers()[0].Address; connectnet.ValidateAdvertise(address) != nil {
		return fmt.Errorf("other nodes cannot dial %q; set --peer-address HOST:PORT", address)
	}
	return nil
}

// peers returns --peers, or only this node if it joins.
func (c *ServeCmd) peers() peerList {
	if len(c.Join) == 0 {
		return c.Peers
	}
	return peerList{{ID: model.NodeID(c.ID), Address: cmp.Or(c.PeerAddress, c.Listen)}}
}
