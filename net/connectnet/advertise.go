package connectnet

import (
	"fmt"
	"maps"
	"net"
	"net/url"
	"strconv"

	"github.com/tapedeck/tapedeck/core/model"
)

// A node announces its client address whenever it connects to a peer. The address
// is neither stored nor replicated, so it needs no cluster version.
const (
	advertiseHeader = "Tapedeck-Advertise"
	maxAddressBytes = 260
	// maxAdvertised limits the announcements kept from nodes that are not peers.
	maxAdvertised = 1024
)

// ValidateAdvertise checks that address is a host and port that clients can dial.
func ValidateAdvertise(address string) error {
	host, port, splitErr := net.SplitHostPort(address)
	number, portErr := strconv.ParseUint(port, 10, 16)
	u, urlErr := url.Parse("http://" + address)
	switch {
	case splitErr != nil || urlErr != nil || u.Host != address || len(address) > maxAddressBytes:
		return fmt.Errorf("%q must have the form HOST:PORT", address)
	case portErr != nil || number == 0:
		return fmt.Errorf("%q must have a port between 1 and 65535", address)
	case host == "" || net.ParseIP(host).IsUnspecified():
		return fmt.Errorf("%q is a wildcard address; give a host that clients can connect to", address)
	}
	return nil
}

// Advertised returns the client address that a node announced when it last
// connected, or "" if it announced none.
func (n *Net) Advertised(id model.NodeID) string {
	if id == n.cfg.Self {
		return n.cfg.Advertise
	}
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.advertised[id]
}

// setAdvertised records an announcement. A joining node connects before it is a peer.
func (n *Net) setAdvertised(id model.NodeID, address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if ValidateAdvertise(address) != nil {
		delete(n.advertised, id)
		return
	}
	if len(n.advertised) >= len(n.peers)+maxAdvertised {
		maps.DeleteFunc(n.advertised, func(id model.NodeID, _ string) bool { return n.peers[id] == nil })
	}
	isNew := n.advertised[id] != address
	if isNew && address == n.cfg.Advertise {
		n.cfg.Log.Warn("another node advertises the same address; give each node its own --advertise",
			"other", id, "advertise", address)
	}
	n.advertised[id] = address
}
