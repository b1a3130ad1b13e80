package workload

import (
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

const lostObjectsReturn = "a lost object is uploaded again from disk"

// loseObjectsOnDisk removes an object of each idle partition, hidden or not, that still has its messages on disk.
// Either an eviction or the next leader must find out, and upload it again.
func (r *Runner) loseObjectsOnDisk() string {
	w := r.World
	catalog, why := w.Catalog()
	// Without good clocks, an eviction that has checked its objects can still be in progress.
	if w.Opts.Objects.Lose == 0 || w.Objects.Store == nil || why != "" || w.LacksGoodClocks() {
		return ""
	}
	s := w.Stream("lost objects on disk")
	var damaged []model.GroupID
	for _, g := range catalog.Groups() {
		if keys := r.objectsOnDisk(g.ID); len(keys) > 0 {
			w.Objects.Damaged = true
			w.Objects.Store.Lose(random.Pick(s, keys...))
			damaged = append(damaged, g.ID)
		}
	}
	if len(damaged) == 0 {
		return ""
	}
	w.Probe("object lost while its messages are on disk")
	if s.IntN(2) == 0 {
		r.evictSoon(w.LeaderOf(damaged[0]))
	}
	for _, n := range w.Nodes {
		if n.Up {
			n.Crash(config.LoseUnsynced)
			n.Start()
		}
	}
	return r.require(lostObjectsReturn, func() string {
		if slices.ContainsFunc(damaged, w.Objects.Lost) {
			return "the store still lacks an object whose messages were on disk"
		}
		return ""
	})
}

// objectsOnDisk returns the keys of a group's data objects whose messages its leader has in segments.
func (r *Runner) objectsOnDisk(g model.GroupID) []string {
	leader := r.World.LeaderOf(g)
	if leader == nil {
		return nil
	}
	replica := leader.Host.Shard().Replica(g)
	log, ok := replica.Machine().(*partition.Machine)
	// An entry in flight can be an eviction, which has already checked its objects.
	if !ok || replica.UnappliedBytes() > 0 {
		return nil
	}
	start := max(log.LocalStart(), log.ReadStart(), log.CompactedEnd())
	return slices.DeleteFunc(log.ObjectKeys(), func(key string) bool {
		return strings.HasSuffix(key, ".page") || world.ParseObjectKey(key).First < start
	})
}

// evictSoon shortens the first topic's local retention, and leaves time for the evictions.
func (r *Runner) evictSoon(at *world.Node) {
	w := r.World
	if at == nil {
		return
	}
	settings := model.TopicSettings{LocalRetentionTime: time.Second}
	update := &call.UpdateTopic{Name: w.Opts.Topics[0].Name, Settings: settings}
	w.Call(at, "operator", &call.Admin{Request: update}, time.Second, func(call.ClientResult, *model.Error) {})
	w.Run(3*time.Second, nil)
}
