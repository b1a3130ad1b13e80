// Package upgrade tracks one node's part in raising the cluster version.
//
// A node has three versions, with in use <= prepared <= supported:
//
//   - Supported is the highest version that the binary can read.
//   - Prepared is the lowest version that a binary must support to open the data directory.
//   - In use is the highest version whose formats the node may hold.
//
// An upgrade has two phases. First, the node that takes the operator's request checks
// that every node supports the target and prepares for it (Serve). Hellos advertise the prepared
// version once it is durable, and a node that sees a higher one in its own cluster prepares
// too. Second, when all nodes are prepared, the metadata leader starts to use the target
// and proposes SetClusterVersion. Both phases follow from durable state, so an interrupted
// upgrade resumes by itself.
//
// Safety does not depend on the leader's view of the membership, which a concurrent join
// can outdate. It follows from two duties of the caller:
//
//   - Every packet that can carry replicated data uses the packet format of the version in
//     use. Older releases drop such a packet, and a newer one passes it to Use first.
//   - Every journal record is preceded by a durable write of Directory, if that changed.
//
// Hellos always use the version 1 header, and end with the sender's supported and prepared
// versions, and whether it lacks an object store.
//
// A new cluster skips both phases: its bootstrap record holds the lowest version that its
// nodes support.
package upgrade

import (
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Advertisement is what a hello reports about its sender. The zero value means unknown.
type Advertisement struct {
	Supported, Prepared compat.Version
	NoStore             bool // it has no object store that works; releases 40f2275 and 937e9f1 never say so
}

// Code implements wire.Coder. The fields are length-prefixed and the decoder ignores
// trailing ones, because all releases must be able to read each other's advertisements.
func (a *Advertisement) Code(c *wire.Codec) {
	fields := wire.Codec{Decoding: c.Decoding}
	if c.Decoding {
		c.Bytes(&fields.Buf)
	}
	wire.Uint(&fields, &a.Supported)
	wire.Uint(&fields, &a.Prepared)
	if a.NoStore || c.Decoding && len(fields.Buf) > 0 {
		fields.Bool(&a.NoStore)
	}
	if !c.Decoding {
		c.Bytes(&fields.Buf)
	}
	if fields.Err != nil {
		c.Fail(fields.Err)
	}
}

// Merge adds a hello from the same process. Hellos can arrive out of order, and one
// without an advertisement comes from a version 1 release.
func (a *Advertisement) Merge(b Advertisement) {
	a.Supported = max(a.Supported, b.Supported, compat.V1)
	a.Prepared = max(a.Prepared, b.Prepared, compat.V1)
	a.NoStore = b.NoStore // an outdated value lasts until the next hello
}

// State holds a node's versions. They never decrease.
type State struct {
	supported compat.Version
	directory compat.Directory
	durable   compat.Version // the prepared version after the last fsync
}

// New returns the state of a node that recovered the given directory.
func New(supported compat.Version, d compat.Directory) State {
	d.InUse = max(d.InUse, compat.V1)
	d.Prepared = max(d.Prepared, d.InUse)
	return State{supported: supported, directory: d, durable: d.Prepared}
}

// Directory returns the versions that must be durable before the next journal record.
func (s *State) Directory() compat.Directory { return s.directory }

// Advertisement returns what the node reports in its hellos.
func (s *State) Advertisement() Advertisement {
	return Advertisement{Supported: s.supported, Prepared: s.durable}
}

// Prepare raises the prepared version to v, if the binary supports it. When it returns
// true, the caller syncs a journal record and then calls Synced.
func (s *State) Prepare(v compat.Version) bool {
	if v <= s.directory.Prepared || v > s.supported {
		return false
	}
	s.directory.Prepared = v
	return true
}

// Synced records that the directory is durably prepared for v.
func (s *State) Synced(v compat.Version) { s.durable = max(s.durable, v) }

// Use raises the version in use to v. It returns false if the node has not prepared for v.
func (s *State) Use(v compat.Version) bool {
	if v > s.directory.Prepared {
		return false
	}
	s.directory.InUse = max(s.directory.InUse, v)
	return true
}
