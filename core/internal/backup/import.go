package backup

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

const (
	maxImports = 32 // at a time
	// importedCursors is not a raft group. Its manifest holds all cursors as they were restored,
	// and stands in for the manifests that the coordinators have not written yet.
	importedCursors model.GroupID = 2
)

// importer fills partitions and coordinators. It also saves what it imports as this cluster's
// manifests at index 0, so the cluster has a complete backup as soon as its catalog is saved.
type importer struct {
	*Restorer
	s       *tier.Service
	phases  []func() // each queues its steps once those of the previous one have succeeded
	queue   []step
	running int

	report   call.RestoreStatus
	source   Source
	ends     map[model.TopicID][]model.Offset
	cursors  map[model.GroupID]cursorManifest // by the source's group
	imported call.CoordinatorBackup
	chunks   []chunkUse
}

// cursorManifest is a coordinator's manifest, decoded.
type cursorManifest struct {
	loaded
	call.CoordinatorBackup
	saved map[model.SubscriptionID]call.SavedCursors
}

func newImporter(r *Restorer) *importer {
	m := &importer{Restorer: r, s: r.Writer.Service, report: r.origin().Report,
		ends: map[model.TopicID][]model.Offset{}, cursors: map[model.GroupID]cursorManifest{}}
	m.report.Subscriptions = slices.Clone(m.report.Subscriptions)
	m.queue = []step{m.loadSource}
	m.phases = []func(){m.queueManifests, m.queueSubscriptions, m.queueFinish}
	return m
}

// loadSource reads the catalog again, because BeginRestore records neither its warning nor its Source.
func (m *importer) loadSource(done func(error)) {
	load(m.s, m.report.Source, model.MetaGroup, func(l loaded, err error) {
		if m.source = m.describe(l); err == nil && l.warning != "" {
			m.report.AddWarning("catalog: " + l.warning)
		}
		done(err)
	})
}

func (m *importer) queueManifests() {
	m.queue = []step{m.loadCursors(importedCursors)}
	for c := range m.origin().Coordinators {
		m.queue = append(m.queue, m.loadCursors(model.FirstCoordinatorGroup+model.GroupID(c)))
	}
	for _, g := range m.catalog().Groups() {
		if g.ID >= model.FirstCoordinatorGroup && g.ID < model.FirstPartitionGroup {
			m.queue = append(m.queue, func(done func(error)) { m.save(g.ID, nil, 0, done) })
		}
	}
	for _, t := range m.catalog().Topics() {
		m.ends[t.ID] = make([]model.Offset, len(t.Partitions))
		for p := range t.Partitions {
			partition := &partitionImport{importer: m, topic: t, partition: p, row: len(m.report.Partitions)}
			m.queue = append(m.queue, partition.step())
			m.report.Partitions = append(m.report.Partitions,
				call.RestoredPartition{Topic: t.Name, Partition: model.Partition(p)})
		}
	}
}

// advance starts queued steps. A step that fails is queued again.
func (m *importer) advance() {
	for m.running < maxImports && m.task.Due(m.s) && m.Writer.Group.Leading() && m.origin().Finished == 0 {
		if len(m.queue) == 0 {
			if m.running > 0 || len(m.phases) == 0 {
				return
			}
			m.phases[0]()
			m.phases = m.phases[1:]
			continue
		}
		next := m.queue[0]
		m.queue = m.queue[1:]
		m.running++
		next(func(err error) {
			if m.running--; err != nil {
				m.queue = append(m.queue, next)
			}
			m.task.Finish(m.s, model.MetaGroup, err)
			m.advance()
		})
	}
}

func (m *importer) save(g model.GroupID, data []byte, logStart model.Offset, done func(error)) {
	saved := manifest{salt: m.task.Salt, written: m.Writer.Group.Wall(), data: data}
	saved.write(m.s, g, 0, logStart, func(_ model.ObjectInfo, err error) { done(err) })
}

func (m *importer) loadCursors(g model.GroupID) step {
	return func(done func(error)) {
		load(m.s, m.report.Source, g, func(l loaded, err error) {
			var all call.CoordinatorBackup
			if err == nil && l.data != nil {
				err = wire.Decode(l.data, &all)
			}
			m.cursors[g] = cursorManifest{l, all, map[model.SubscriptionID]call.SavedCursors{}}
			for _, c := range all.Cursors {
				m.cursors[g].saved[c.ID] = c
			}
			done(err)
		})
	}
}

// savedCursors returns a subscription's cursors, and sets Saved and Warning in its row of the report.
func (m *importer) savedCursors(d *model.Subscription, out *call.RestoredSubscription) call.SavedCursors {
	coordinator, known := m.source.Coordinators[out.SourceID]
	if !known {
		out.Warning = "it was removed from the backup during the restore, so its cursors are at its start"
		return call.SavedCursors{Cursors: d.StartsAt}
	}
	if m.cursors[coordinator].key == "" && m.source.Complete {
		out.Warning = "the backup has no manifest of its cursors, so acknowledged messages may be delivered again"
	}
	for _, g := range []model.GroupID{coordinator, importedCursors} {
		from := m.cursors[g]
		out.Warning = joinWarnings(out.Warning, from.warning)
		if saved, ok := from.saved[out.SourceID]; ok {
			if out.Saved = from.written; clearlyBefore(from.written, d.Created) {
				out.Warning = joinWarnings(out.Warning, "manifest "+from.key+" is older than the subscription, so its "+
					"cursors may be those of another one, from before the data directories were set back")
			}
			return saved
		}
	}
	return call.SavedCursors{Cursors: d.StartsAt}
}

func (m *importer) queueSubscriptions() {
	catalog := m.catalog()
	for i := range m.report.Subscriptions {
		out := &m.report.Subscriptions[i]
		d, ok := catalog.Subscription(out.Ref)
		if !ok {
			continue // it was deleted
		}
		req := &call.ImportCursors{Target: call.Target{Subscription: out.Ref, MapVersion: catalog.Version()}}
		req.Saved, out.Clamped = clamp(m.savedCursors(d, out), m.ends[d.Topic])
		req.Saved.ID = d.ID
		m.imported.Cursors = append(m.imported.Cursors, req.Saved)
		m.queue = append(m.queue, func(done func(error)) {
			m.Ask(d.Coordinator, req, func(_ call.Response, err *model.Error) {
				if err != nil && err.Code != model.NotFound {
					done(fmt.Errorf("restore subscription %s: %w", out.Ref, err))
					return
				}
				done(nil)
			})
		})
	}
	m.queueGroups()
	m.queue = append(m.queue, func(done func(error)) { m.save(importedCursors, wire.Encode(&m.imported), 0, done) })
}

// clamp limits cursors, acks and snapshots to the recovered messages. The offsets beyond them
// are assigned again, and a consumer must not skip those new messages.
func clamp(saved call.SavedCursors, ends []model.Offset) (out call.SavedCursors, clamped uint32) {
	limit := func(cursors []model.Offset) (limited []model.Offset, changed uint32) {
		limited = make([]model.Offset, len(ends))
		for p := range min(len(ends), len(cursors)) {
			if limited[p] = min(cursors[p], ends[p]); cursors[p] > ends[p] {
				changed++
			}
		}
		return limited, changed
	}
	out.Cursors, clamped = limit(saved.Cursors)
	for _, r := range saved.Acked {
		if int(r.Partition) < len(ends) && r.From < ends[r.Partition] {
			r.To = min(r.To, ends[r.Partition])
			out.Acked = append(out.Acked, r)
		}
	}
	for _, s := range saved.Snapshots {
		s.Cursors, _ = limit(s.Cursors)
		out.Snapshots = append(out.Snapshots, s)
	}
	return out, clamped
}

func (m *importer) queueFinish() {
	m.checkChunks()
	for _, s := range m.catalog().Subscriptions() {
		if s.Settings.Push.Restored {
			m.report.AddWarning("subscription " + s.Ref() + " posts nothing until you set its push URL and secret again")
		}
	}
	for _, cluster := range slices.Compact(slices.Sorted(slices.Values(m.source.Ancestors))) {
		if cluster != m.s.Cluster && !slices.Contains(m.origin().Clusters, cluster) {
			m.report.AddAncestor(cluster)
		}
	}
	m.queue = []step{m.finish}
}

func (m *importer) finish(done func(error)) {
	m.Ask(model.MetaGroup, &call.FinishRestore{Report: m.report}, func(_ call.Response, err *model.Error) {
		if err != nil {
			done(err)
			return
		}
		m.s.Info(fmt.Sprintf("restored %d partitions and %d subscriptions from cluster %016x",
			len(m.report.Partitions), len(m.report.Subscriptions), m.report.Source))
		done(nil)
	})
}
