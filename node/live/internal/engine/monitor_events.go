package engine

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	faultDelay  = 5 * time.Second // shorter faults, such as an election or a quick restart, are not logged
	maxExamples = 5               // group names in one line
)

// groupList counts groups and names the first few.
type groupList struct {
	count int
	names []string
}

func (l *groupList) addIf(matches bool, g *core.GroupHealth) {
	if !matches {
		return
	}
	switch l.count++; {
	case l.count > maxExamples:
	case g.Kind == model.GroupPartition:
		l.names = append(l.names, fmt.Sprintf("%s/%d", g.Topic, g.Partition))
	default:
		l.names = append(l.names, fmt.Sprintf("%s-%d", kindNames[g.Kind], g.ID))
	}
}

func (l *groupList) attrs() []any {
	if l.count == 0 {
		return nil
	}
	return []any{"count", l.count, "examples", strings.Join(l.names, ",")}
}

// groupChanges summarizes the groups of one sample.
type groupChanges struct{ added, removed, gained, lost, underReplicated, leaderless groupList }

func (c *groupChanges) compare(before, after *core.GroupHealth) {
	c.added.addIf(after.Replica != 0 && after.Replica != before.Replica, after)
	c.removed.addIf(before.Replica != 0 && after.Replica != before.Replica, before)
	c.gained.addIf(after.Leading && !before.Leading, after)
	c.lost.addIf(before.Leading && !after.Leading, before)
	c.underReplicated.addIf(after.UnderReplicated, after)
	c.leaderless.addIf(after.Leaderless, after)
}

// condition tracks a fault that is logged once when it has lasted for faultDelay, and once when it ends.
type condition struct {
	since  time.Time
	logged bool
}

type eventLog struct {
	log            *slog.Logger
	metadataLeader model.NodeID // the last one known
	catalog        *CatalogCopy

	peers                                         map[model.NodeID]*condition
	noMetadataLeader, underReplicated, leaderless condition
}

func (e *eventLog) observe(s *Sample, c *groupChanges) {
	if s.MetadataLeader != "" && s.MetadataLeader != e.metadataLeader {
		e.metadataLeader = s.MetadataLeader
		e.log.Info("metadata leader changed", "leader", s.MetadataLeader)
	}
	if e.metadataLeader == "" {
		return // a starting node already logs which peers it is waiting for
	}
	summarize := func(message string, l *groupList) {
		if l.count > 0 {
			e.log.Info(message, l.attrs()...)
		}
	}
	if e.catalog != nil && s.Catalog != nil {
		logChanges(e.log, e.catalog, s.Catalog)
		summarize("replicas added", &c.added)
		summarize("replicas removed", &c.removed)
	}
	e.catalog = s.Catalog
	summarize("leadership gained", &c.gained)
	summarize("leadership lost", &c.lost)
	e.logFaults(s, c)
}

func (e *eventLog) logFaults(s *Sample, groups *groupChanges) {
	check := func(c *condition, active bool, level slog.Level, began, ended string, attrs ...any) {
		switch {
		case !active:
			if c.logged {
				e.log.Info(ended, attrs...)
			}
			*c = condition{}
		case c.since.IsZero():
			c.since = s.Time
		case !c.logged && s.Time.Sub(c.since) >= faultDelay:
			c.logged = true
			e.log.Log(context.Background(), level, began, attrs...)
		}
	}
	peers := make(map[model.NodeID]*condition, len(s.Peers))
	for _, p := range s.Peers {
		if peers[p.ID] = e.peers[p.ID]; peers[p.ID] == nil {
			peers[p.ID] = &condition{}
		}
		check(peers[p.ID], !p.Up, slog.LevelWarn, "peer is unreachable", "peer is reachable again", "peer", p.ID)
	}
	e.peers = peers
	check(&e.noMetadataLeader, s.MetadataLeader == "", slog.LevelError,
		"no metadata leader: check that this node can reach a quorum", "metadata leader is known again")
	check(&e.underReplicated, groups.underReplicated.count > 0, slog.LevelWarn, "raft groups are under-replicated",
		"this node no longer reports under-replicated groups", groups.underReplicated.attrs()...)
	check(&e.leaderless, groups.leaderless.count > 0, slog.LevelError, "raft groups have no leader",
		"this node no longer reports leaderless groups", groups.leaderless.attrs()...)
}
