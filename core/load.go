package core

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/upgrade"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Loaded is a data folder's content, put together and found sound.
type Loaded struct {
	self       model.NodeID
	disk       model.DiskID
	founding   *meta.Founding
	groups     map[model.GroupID]*loadedGroup
	generation uint64
	seen       uint64 // newest catalog version acted on
	lives      lives
	partial    partialRecord
}

// Founded says that the folder is part of a cluster.
func (l *Loaded) Founded() bool { return l.founding != nil }

type loadedGroup struct {
	definition definition
	loader     *replica.Loader
	reset      *model.Offset
	firstTimes map[model.Offset]model.Wall // set by mark
}

// FirstTimes returns the append time at the base of each of a partition's segments, as of the checkpoint.
func (l *Loaded) FirstTimes(id model.GroupID) map[model.Offset]model.Wall {
	return l.groups[id].firstTimes
}

// Load puts checkpoint and journal together. It fails when they contradict each
// other or a log ends below its commit index: then this folder must not be used,
// since what is missing may have been acknowledged. The marks say to which
// bounds the host must cut each partition's stored segments; a partition without
// a mark is to be removed. Without a self, as when a folder is only looked at, its
// disk id tells whose it is.
func (r *Recovered) Load(self model.NodeID, limits Limits) (*Loaded, []SegmentMark, error) {
	l := &Loaded{self: self, disk: r.Incarnation.Disk, groups: map[model.GroupID]*loadedGroup{}, generation: r.Generation}
	if r.Checkpoint != nil {
		var st checkpointState
		if err := wire.Decode(r.Checkpoint, &st); err != nil {
			return nil, nil, fmt.Errorf("the checkpoint named by the manifest: %w", err)
		}
		l.founding, l.seen, l.lives = st.founding, st.seen, st.lives
		for _, m := range st.members {
			g := &loadedGroup{definition: m.definition, loader: l.fresh(&m.definition)}
			g.loader.Checkpoint(m.applied)
			l.groups[m.definition.group.ID] = g
		}
	}
	for i := range r.Records {
		if err := l.record(&r.Records[i]); err != nil {
			return nil, nil, fmt.Errorf("journal record %d (group %d, type %d): %w",
				i, r.Records[i].Group, r.Records[i].Type, err)
		}
	}
	if l.founding != nil {
		if err := l.founding.Validate(); err != nil {
			return nil, nil, fmt.Errorf("the stored founding of the cluster: %w", err)
		}
	}
	var marks []SegmentMark
	for _, id := range slices.Sorted(maps.Keys(l.groups)) {
		g := l.groups[id]
		if _, err := g.loader.ClusterVersion(id); errors.Is(err, wire.ErrNewer) {
			return nil, nil, fmt.Errorf("group %d: %w", id, err)
		}
		if err := g.loader.Finish(); err != nil {
			return nil, nil, fmt.Errorf("group %d: %w", id, err)
		}
		if g.definition.group.Kind != model.GroupPartition {
			continue
		}
		mark, err := g.mark(limits.withDefaults())
		if err != nil {
			return nil, nil, fmt.Errorf("group %d: %w", id, err)
		}
		marks = append(marks, mark)
	}
	return l, marks, nil
}

func (l *Loaded) record(rec *JournalRecord) error {
	if _, err := compat.RecordType.Since(uint32(rec.Type)); err != nil {
		return err
	}
	g := l.groups[rec.Group]
	switch rec.Type {
	case RecordBootstrap:
		l.founding = &meta.Founding{}
		return wire.Decode(rec.Payload.Join(), l.founding)
	case RecordGroup:
		g = &loadedGroup{}
		if err := wire.Decode(rec.Payload.Join(), &g.definition); err != nil {
			return err
		}
		l.seen = max(l.seen, g.definition.created)
		g.loader = l.fresh(&g.definition)
		l.groups[rec.Group] = g
		return nil
	case RecordDrop:
		l.seen = max(l.seen, rec.Index)
		delete(l.groups, rec.Group)
		return nil
	case RecordPart:
		whole, err := l.partial.add(rec)
		if whole == nil {
			return err
		}
		return l.record(whole)
	case RecordMark:
		return nil
	case RecordLives:
		return wire.Decode(rec.Payload.Join(), &l.lives) // a later one knows all that an earlier one did
	}
	if g == nil {
		return fmt.Errorf("its group was never created here")
	}
	switch rec.Type {
	case RecordReady:
		return g.loader.Ready(rec.Payload.Join())
	case RecordBase:
		return g.loader.Base(rec.Payload.Join())
	case RecordReset:
		at := model.Offset(rec.Index)
		g.reset = &at
		return nil
	}
	return fmt.Errorf("its type is unknown to this build")
}

// fresh is the state of a replica that has written nothing yet.
func (l *Loaded) fresh(d *definition) *replica.Loader {
	self := l.self
	for _, x := range d.group.Replicas {
		if l.self == "" && x.Disk == l.disk {
			self = x.Node
		}
	}
	r, _ := d.group.On(self, l.disk) // during a rebuild, the group has two replicas here
	return replica.NewLoader(d.group, r.ID)
}

// mark is where the stored segments of a partition begin and end for certain.
func (g *loadedGroup) mark(limits Limits) (SegmentMark, error) {
	p := newPartition(g.definition.group, &Config{Limits: limits})
	if g.loader.Machine() != nil {
		if err := p.Restore(g.loader.Machine()); err != nil {
			return SegmentMark{}, err
		}
	}
	g.firstTimes = map[model.Offset]model.Wall{}
	for _, segment := range p.Segments() {
		if segment.Bytes > 0 {
			g.firstTimes[segment.Base] = segment.FirstTime
		}
	}
	if g.reset != nil && p.LocalStart() >= *g.reset {
		g.reset = nil // a snapshot that came since accounts for it
	}
	return markOf(g.definition.group.ID, p, g.reset), nil
}

// loaded returns a copy in which Loaded is set.
func (r Recovered) loaded(cfg *Config) *Recovered {
	if r.Loaded == nil {
		var err error
		r.Loaded, _, err = r.Load(cfg.Self, cfg.Limits)
		assert.NoError(err, "a host starts only with a directory that loads")
	}
	return &r
}

// directory returns the versions of the data directory.
func (r *Recovered) directory() compat.Directory {
	f := r.Loaded.founding
	if f == nil {
		return compat.Directory{} // an interrupted bootstrap leaves a version that no longer applies
	}
	inUse := max(r.Version.InUse, f.Version, compat.V1)
	return compat.Directory{Prepared: max(r.Version.Prepared, inUse), InUse: inUse}
}

// newestCatalog returns the catalog at the end of the metadata log, or the cluster's first if there is no such log.
func (l *Loaded) newestCatalog() call.Catalog {
	if stored, err := l.Metadata(); err == nil {
		return stored.Catalog
	}
	return meta.New(*l.founding).Catalog()
}

// start takes up what the host found on disk.
func (s *Shard) start(rec *Recovered) {
	s.self = rec.Incarnation
	s.started = s.now.Mono
	l := rec.Loaded
	s.journal.resume(rec)
	s.checkpointer.begunAt = s.now.Mono
	s.founding, s.follower.seen, s.fencing.lives = l.founding, l.seen, l.lives
	s.upgrader.upgrade = upgrade.New(s.cfg.MaxVersion, rec.directory())
	if s.founding != nil {
		s.upgrader.prepareUpgrade(compat.Floor)
		s.upgrader.useVersion(compat.Floor)
	}
	s.reader.resumeScrub(rec.Scrub)
	if s.founding != nil && l.groups[model.MetaGroup] == nil && !s.bootstrap.named(s.founding) {
		// It was let join, and crashed before its first replica was durable: it has
		// promised nothing, and asks again.
		s.founding = nil
	}
	for _, id := range slices.Sorted(maps.Keys(l.groups)) {
		g := l.groups[id]
		if err := s.addMember(g.definition, g.loader); err != nil {
			panic(err)
		}
		s.byGroup[id].resetAt = g.reset
	}
	if s.founding != nil {
		s.begin()
	} else {
		s.bootstrap.maybeFound()
	}
	if len(rec.LostNodes) > 0 {
		s.recovery.TakeOverMetadata(rec.LostNodes)
	}
	s.reader.recheckDamage(rec.Damage)
	s.handshake.hello()
}

// begin starts the first groups, unless they came from the journal, and follows the catalog.
func (s *Shard) begin() {
	if s.byGroup[model.MetaGroup] == nil {
		s.bootstrap.followFounding()
	}
	if s.meta != nil {
		s.follower.version = s.meta.Catalog().Version()
		s.follower.followCatalog()
		recoveryHost{gateHost{s}}.followCatalog()
	}
}
