package backup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Origin is what the catalog of a restored cluster says about its source.
type Origin struct {
	Report       call.RestoreStatus // Source is 0 if the cluster was not restored
	Clusters     []uint64           // the source, the clusters that it owned, and those added by OwnAncestor
	Coordinators uint32             // of the source
	LastProducer model.ProducerID   // ids up to this one are invalid
	Finished     uint64             // the catalog version that ended the restore
}

// Code implements wire.Coder.
func (o *Origin) Code(c *wire.Codec) {
	o.Report.Code(c)
	wire.Slice(c, &o.Clusters, wire.Uint[uint64])
	wire.Uint(c, &o.Coordinators)
	wire.Uint(c, &o.LastProducer)
	wire.Uint(c, &o.Finished)
}

// Source is what a restore needs to know of a catalog's manifest, besides what it imports.
type Source struct {
	// Complete is set if the cluster wrote a manifest for every group, even an empty one. Otherwise
	// a missing manifest may mean that there was nothing to save.
	Complete     bool
	Ancestors    []uint64 // the clusters that it was restored from, directly or not
	Coordinators map[model.SubscriptionID]model.GroupID
	Kafka        bool            // a node had a Kafka listener
	Groups       []model.GroupID // the coordinators and partitions
}

// Metadata is the part of the metadata's state that only restores use.
type Metadata interface {
	Origin() *Origin
	DescribeSource(manifest []byte) Source
}

// Restorer runs a restore on the metadata leader:
//
//  1. BeginRestore imports the catalog. Clients cannot use its topics yet.
//  2. ImportLog and ImportCursors fill the partitions and coordinators.
//  3. FinishRestore opens the topics.
//
// Every step is idempotent, so a new leader starts over at step 2.
type Restorer struct {
	Writer   *Writer // of the metadata group
	Metadata Metadata
	// Ask sends a request to a group's leader, and calls done later.
	Ask func(g model.GroupID, req call.Request, done func(call.Response, *model.Error))

	task      tier.Task
	searched  uint64       // the source that the last search was for
	refusal   *model.Error // its outcome, until the client has been told
	importer  *importer
	ownership *ownershipCheck // of the last cluster that a client wanted to own
}

func (r *Restorer) catalog() call.Catalog { return r.Writer.Group.Catalog() }

func (r *Restorer) origin() *Origin { return r.Metadata.Origin() }

func (r *Restorer) describe(catalog loaded) Source {
	return r.Metadata.DescribeSource(catalog.data)
}

// Handle responds to a client at once, and starts the work that the request needs.
func (r *Restorer) Handle(req *call.Restore) (*call.RestoreStatus, *model.Error) {
	s, origin := r.Writer.Service, r.origin()
	status := origin.Report
	status.Owned = len(tier.SettingsOf(r.catalog()).Owned) > 0
	warnings, ancestors := status.Notes()
	ownsAncestor := req.TakeOwnership && slices.Contains(ancestors, req.Source)
	switch {
	case status.Source == 0 && r.refusal != nil && r.searched == req.Source:
		err := r.refusal
		r.refusal = nil
		return nil, err
	case status.Source == 0:
		r.search(req.Source)
	case ownsAncestor && !slices.Contains(origin.Clusters, req.Source):
		if err := r.ownAncestor(req.Source, &status); err != nil {
			return nil, err
		}
	case req.Source != 0 && req.Source != status.Source && !ownsAncestor:
		return nil, model.Errorf(model.FailedPrecondition, "this cluster was restored from cluster %016x; "+
			"restore into a new cluster with empty data directories", status.Source)
	case origin.Finished == 0 || r.Writer.Covered < origin.Finished:
		// The source's backup is needed until this cluster has its own.
	case req.TakeOwnership && !status.Owned:
		if err := r.own(status.Source, &call.OwnSource{}); err != nil {
			return nil, err
		}
	default:
		status.Done, status.Problem = true, ""
		for _, text := range warnings {
			status.AddWarning(text)
		}
		r.reportLaterWrite(&status)
		for _, cluster := range ancestors {
			if !slices.Contains(origin.Clusters, cluster) {
				status.AddAncestor(cluster)
			}
		}
		return &status, nil
	}
	pending := &call.RestoreStatus{Source: status.Source}
	if err := cmp.Or(s.Problem(), r.task.Err, r.ownership.problem(), r.Writer.Problem()); err != nil {
		pending.Problem = err.Error()
	}
	return pending, nil
}

func (r *Restorer) ownAncestor(cluster uint64, status *call.RestoreStatus) *model.Error {
	if !status.Owned {
		return model.Errorf(model.FailedPrecondition, "cluster %016x needs the objects of cluster %016x; "+
			"take ownership of it first", status.Source, cluster)
	}
	return r.own(cluster, &call.OwnAncestor{Cluster: cluster})
}

// search looks for the source's catalog and proposes BeginRestore.
func (r *Restorer) search(source uint64) {
	s := r.Writer.Service
	if !r.task.Due(s) {
		return
	}
	r.task.Running, r.searched, r.refusal = true, source, nil
	finish := func(_ call.Response, err *model.Error) {
		if err != nil && err.Retryable() {
			r.task.Finish(s, model.MetaGroup, err)
			return
		}
		r.refusal = err
		r.task.Finish(s, model.MetaGroup, nil)
	}
	loadCatalogs(s, "", nil, func(found []loaded, err error) {
		if err != nil {
			finish(nil, tier.Unavailable(err))
			return
		}
		c, refusal := choose(r.withoutOwned(found), source)
		if refusal != nil {
			finish(nil, refusal)
			return
		}
		r.Ask(model.MetaGroup, &call.BeginRestore{Source: c.cluster, Saved: c.written, Catalog: c.data}, finish)
	})
}

// withoutOwned removes the clusters that have no catalog because a successor took ownership of them.
func (r *Restorer) withoutOwned(found []loaded) []loaded {
	var ancestors []uint64
	for _, c := range found {
		ancestors = append(ancestors, r.describe(c).Ancestors...)
	}
	return slices.DeleteFunc(found,
		func(c loaded) bool { return c.warning == noCatalog && slices.Contains(ancestors, c.cluster) })
}

func choose(found []loaded, source uint64) (loaded, *model.Error) {
	var names []string
	for _, c := range found {
		saved := "catalog saved " + dateOf(c.written)
		names = append(names, fmt.Sprintf("%016x (%s)", c.cluster, cmp.Or(c.warning, saved)))
	}
	i := slices.IndexFunc(found, func(c loaded) bool { return source == 0 || c.cluster == source })
	switch {
	case len(found) == 0:
		return loaded{}, model.Errorf(model.NotFound, "the object store has no backup of another cluster")
	case i < 0:
		return loaded{}, model.Errorf(model.NotFound, "the object store has no backup of cluster %016x; it has %s",
			source, strings.Join(names, ", "))
	case source == 0 && len(found) > 1:
		return loaded{}, model.Errorf(model.FailedPrecondition, "the object store has backups of several clusters; "+
			"choose one with --source: %s", strings.Join(names, ", "))
	case found[i].data == nil:
		return loaded{}, model.Errorf(model.DataLoss, "cluster %s has no intact catalog", names[i])
	}
	return found[i], nil
}

// Maintain continues a restore that has begun.
func (r *Restorer) Maintain() {
	if !tier.SettingsOf(r.catalog()).Restoring {
		r.importer = nil
		return
	}
	if r.importer == nil {
		r.importer = newImporter(r)
	}
	r.importer.advance()
}
