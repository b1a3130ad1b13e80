// Package compat defines cluster versions and maps every stored or transmitted
// format to the cluster version that introduced it.
//
// Callers keep these rules, which make rolling upgrades and rollbacks safe:
//
//   - A released layout never changes, and neither does the effect of a released
//     command. A change takes a new number and a row in table.go.
//   - The cluster version limits what a node originates, never what it accepts.
//     A follower's catalog may be older than the entry that it applies.
//   - A snapshot uses the lowest format that can hold its state, so its bytes
//     depend only on the group's own log.
//   - Intact data in an unknown format yields an error that wraps wire.ErrNewer.
//     Such data is never skipped, truncated or repaired.
package compat

import "github.com/tapedeck/tapedeck/core/model"

// Version is a cluster version: the set of formats and features that a cluster may use.
type Version uint32

// Cluster versions. Release 0.N.0 introduced version N.
const (
	V1 Version = 1
	V2 Version = 2
	V3 Version = 3
	V4 Version = 4
	V5 Version = 5
	V6 Version = 6
	V7 Version = 7
	V8 Version = 8
)

// Floor is the lowest cluster version at which a node runs. It reads what the lower ones stored, and originates
// nothing in their formats.
const Floor = V7

// Latest returns the highest cluster version that this release supports.
func Latest() Version { return V8 }

// Runs reports whether this release can run a cluster at version v.
func (v Version) Runs() bool { return Floor <= v && v <= Latest() }

// Feature is something that a client can request only from a certain cluster version on.
// The zero value is available in every version.
type Feature struct {
	Name  string
	Since Version
}

// Check returns FAILED_PRECONDITION if a cluster version lacks the feature.
func (f Feature) Check(active Version) *model.Error {
	if active >= f.Since {
		return nil
	}
	return model.Errorf(model.FailedPrecondition, "%s needs cluster version %d, but the cluster is at version %d; "+
		"install this release on every node, then run: tapedeck cluster upgrade", f.Name, f.Since, active)
}

// Directory holds the versions recorded in a data directory. Zero counts as V1.
type Directory struct {
	// Prepared is the version that a release must support to open the directory.
	Prepared Version
	// InUse is the highest version whose formats the directory may hold. It is at most Prepared.
	InUse Version
}
