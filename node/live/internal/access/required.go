package access

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/net/connectnet"
)

// Peers trust each other, so one node without authentication opens the whole cluster. A member's
// data directory prevents that with authMarker, and the peer handshake does so for an empty node.
const (
	// authMarker is an empty file.
	authMarker = "AUTH_REQUIRED"
	authAdvice = "set --admin-token-file, or pass --disable-auth to give every client full access to the cluster"
)

// CheckMarker refuses a configuration that contradicts the data directory's marker.
func (g *Guard) CheckMarker() error {
	cfg := &g.cfg
	file, err := cfg.FS.Open(authMarker)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("read %s: %w", authMarker, err)
	}
	_ = file.Close()
	g.marked = true
	if cfg.Auth == nil && !cfg.DisableAuth {
		return errors.New("the data directory was last used with authentication; " + authAdvice)
	}
	return nil
}

// UpdateMarker durably records whether authentication is on. It runs after the directory has
// been validated and before the node serves.
func (g *Guard) UpdateMarker() (err error) {
	cfg, marked := &g.cfg, g.marked
	switch {
	case cfg.Auth == nil && !marked:
		return nil
	case cfg.Auth == nil:
		cfg.Log.Warn("turning authentication off: every client of this node has full access", "node", cfg.ID)
		err = cfg.FS.Remove(authMarker)
	case !marked:
		var file disk.File
		if file, err = cfg.FS.Create(authMarker); err == nil {
			err = errors.Join(file.Sync(), file.Close())
		}
	}
	if err = errors.Join(err, cfg.FS.SyncDir(".")); err != nil {
		return fmt.Errorf("update %s: %w", authMarker, err)
	}
	return nil
}

// ClientAuth is the node's declaration to its peers. Existing members without authentication stay
// connected, so that a rolling restart can turn it on. A node without TLS cannot reach secured peers.
func (g *Guard) ClientAuth() connectnet.ClientAuth {
	switch {
	case g.auth != nil:
		return connectnet.AuthRequired
	case g.cfg.TLS != nil && !g.cfg.DisableAuth && g.engine.ClusterID(g.engine.Context()) == "":
		return connectnet.AuthMissing
	}
	return ""
}

// PeerRequiresAuth stops a node without authentication that tries to join a cluster with it.
func (g *Guard) PeerRequiresAuth(peer model.NodeID) {
	if !g.engine.Stopping() { // a stopping member may be unable to read its cluster ID
		g.engine.Fail(fmt.Errorf("cannot join the cluster: node %s requires authentication; %s", peer, authAdvice))
	}
}
