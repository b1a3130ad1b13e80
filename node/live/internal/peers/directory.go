package peers

import (
	"cmp"
	"net/http"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/connectnet"
	"github.com/tapedeck/tapedeck/net/tlsnet"
)

// Directory says where nodes serve: the configured ones, and those that joined
// or moved since, as the shard learns of them.
type Directory struct {
	configured map[model.NodeID]string
	Net        *connectnet.Net // nil until the network is up
	relay      *http.Client
}

// NewDirectory returns a directory of the configured peers. Without credentials it uses plaintext.
func NewDirectory(peers []model.Node, credentials *tlsnet.Credentials, dial tlsnet.DialFunc) *Directory {
	d := &Directory{configured: map[model.NodeID]string{}, relay: newRelayClient(credentials, dial)}
	for _, p := range peers {
		d.configured[p.ID] = p.Address
	}
	return d
}

// Set takes a node's address, or that it is forgotten; called by the shard's host.
func (d *Directory) Set(n model.Node) {
	if d.configured[n.ID] != "" && n.Address != "" {
		d.Net.SetAlternate(n)
	} else {
		d.Net.SetPeer(n)
	}
}

// Address is where clients reach a node; empty when it is not known.
func (d *Directory) Address(id model.NodeID) string {
	return cmp.Or(d.Net.Advertised(id), d.PeerAddress(id))
}

// PeerAddress is where other nodes reach a node; empty when it is not known.
func (d *Directory) PeerAddress(id model.NodeID) string {
	return cmp.Or(d.Net.Address(id), d.configured[id])
}
