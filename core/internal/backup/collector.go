package backup

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxSweeps bounds the queue of a collector. One sweep of all groups replaces more.
const maxSweeps = 4096

// collector deletes the objects of deleted partitions. It belongs to the catalog's Writer, but runs beside its
// passes, so that no manifest waits for a deletion.
//
// A deletion causes two sweeps of its own groups: one at once, and one for the objects that a stale listing omitted
// or a delayed request created. Only a new leader and the periodic sweep look at all groups.
type collector struct {
	task tier.Task
	// released is the state of the last manifest that is verified, is the newest, and has replaced the older ones.
	released   State
	owned      []uint64 // see model.Tiering
	queue      []sweep  // by due time
	sweepAllAt model.Mono
}

// sweep covers the obsolete groups of a cluster with ids in [from, to).
type sweep struct {
	cluster  uint64
	from, to model.GroupID
	due      model.Mono
}

// release queues the sweeps for the groups that a manifest no longer lists.
func (c *collector) release(s *tier.Service, state State, owned []uint64) {
	if state.NextGroup <= model.FirstPartitionGroup {
		owned = nil // until the saved catalog has the restored partitions
	}
	before := c.released
	isFirst := before.NextGroup == 0
	ownsMore := len(owned) != len(c.owned)
	c.released = state
	c.owned = owned
	var ranges []sweep
	switch {
	case isFirst || ownsMore:
		ranges = []sweep{allGroups}
		c.sweepAllAt = s.Now().Add(sweepIntervals * s.Interval)
	case state.garbageMark() != before.garbageMark():
		ranges = deletedBetween(&before, &state)
	}
	if len(c.queue)+2*len(ranges)*(1+len(owned)) > maxSweeps {
		c.queue, ranges = nil, []sweep{allGroups}
	}
	c.add(s, ranges, s.Now())
	c.add(s, ranges, s.Now().Add(sweepRepeats*s.Interval))
}

var allGroups = sweep{from: model.MetaGroup, to: math.MaxInt64}

// deletedBetween returns the ranges of partitions that are obsolete in one state and were not in an earlier one.
func deletedBetween(before, after *State) (ranges []sweep) {
	add := func(id model.GroupID) {
		if !after.obsolete(id, true) {
			return
		}
		if n := len(ranges); n > 0 && ranges[n-1].to == id {
			ranges[n-1].to++
		} else {
			ranges = append(ranges, sweep{from: id, to: id + 1})
		}
	}
	for _, g := range before.Groups {
		add(g.ID)
	}
	for id := before.NextGroup; id < after.NextGroup; id++ {
		add(id)
	}
	return ranges
}

// add queues ranges for each cluster whose objects this one may delete.
func (c *collector) add(s *tier.Service, ranges []sweep, due model.Mono) {
	for _, cluster := range append([]uint64{s.Cluster}, c.owned...) {
		for _, r := range ranges {
			c.queue = append(c.queue, sweep{cluster: cluster, from: r.from, to: r.to, due: due})
		}
	}
	slices.SortStableFunc(c.queue, func(a, b sweep) int { return cmp.Compare(a.due, b.due) })
}

// collect starts the sweeps that are due.
func (w *Writer) collect() {
	s, c := w.Service, &w.collector
	if c.released.NextGroup == 0 || !c.task.Due(s) {
		return
	}
	if s.Now() >= c.sweepAllAt && len(c.queue) < maxSweeps {
		c.sweepAllAt = s.Now().Add(sweepIntervals * s.Interval)
		c.add(s, []sweep{allGroups}, s.Now())
	}
	if w.maySweep() {
		c.task.Running = true
		w.sweepNext()
	}
}

func (w *Writer) maySweep() bool {
	queue := w.collector.queue
	isDue := len(queue) > 0 && queue[0].due <= w.Service.Now()
	return isDue && w.newest && w.Group.Leading() && !tier.SettingsOf(w.Group.Catalog()).Restoring
}

// sweepNext handles one listing after another, until nothing is due or a request fails.
func (w *Writer) sweepNext() {
	s, c := w.Service, &w.collector
	for w.maySweep() {
		current := c.queue[0]
		c.queue = c.queue[1:]
		if !c.released.skipNeeded(&current, current.cluster == s.Cluster) {
			continue
		}
		c.sweepListing(s, current, func(rest sweep, err error) {
			c.queue = slices.Insert(c.queue, 0, rest)
			if err != nil {
				c.task.Finish(s, w.ID, err)
				return
			}
			w.sweepNext()
		})
		return
	}
	c.task.Finish(s, w.ID, nil)
}

// skipNeeded moves a sweep to its first obsolete group, and reports whether it has one.
func (s *State) skipNeeded(r *sweep, own bool) bool {
	if own {
		r.from = max(r.from, model.FirstPartitionGroup)
		r.to = min(r.to, s.NextGroup)
	}
	for r.from < r.to && !s.obsolete(r.from, own) {
		r.from++
	}
	return r.from < r.to
}

// sweepListing deletes the obsolete objects of one listing, and returns what remains of the sweep.
func (c *collector) sweepListing(s *tier.Service, r sweep, done func(rest sweep, _ error)) {
	prefix := tier.ClusterPrefix(r.cluster)
	s.List(prefix, tier.GroupPrefix(r.cluster, r.from), listLimit, func(listed []model.ObjectInfo, err error) {
		if err != nil {
			done(r, err)
			return
		}
		var keys []string
		rest := r
		rest.from = r.to
		inLast := 0 // keys of the last group that was listed
		last := r.from
		for i, o := range listed {
			g, ok := groupOfKey(prefix, o.Key)
			if !ok || g < r.from || g >= r.to { // the marker sorts after all groups
				break
			}
			if g != last {
				last, inLast = g, 0
			}
			if _, _, _, named := tier.ParseName(o.Key); named && c.released.obsolete(g, r.cluster == s.Cluster) {
				keys = append(keys, o.Key)
				inLast++
			}
			if i == listLimit-1 {
				rest.from = last
			}
		}
		// The last group can have more objects. If it fills a listing with objects that stay, another would not differ.
		if rest.from == r.from && inLast <= listLimit/2 {
			rest.from++
		}
		s.Delete(keys, func(err error) {
			if err != nil {
				rest = r
			}
			done(rest, err)
		})
	})
}

func groupOfKey(clusterPrefix, key string) (model.GroupID, bool) {
	digits, _, _ := strings.Cut(strings.TrimPrefix(key, clusterPrefix), "/")
	id, err := strconv.ParseUint(digits, 10, 63)
	return model.GroupID(id), err == nil
}

// obsolete reports whether a group's objects are garbage. The catalog needs no tombstones for that: an
// id below NextGroup that it lacks belongs to a deleted partition. Of a cluster that this one owns,
// only the partitions in the catalog are needed.
func (s *State) obsolete(id model.GroupID, own bool) bool {
	_, exists := slices.BinarySearchFunc(s.Groups, id,
		func(g *model.Group, id model.GroupID) int { return cmp.Compare(g.ID, id) })
	if own {
		return !exists && id < s.NextGroup
	}
	return !exists || id < model.FirstPartitionGroup
}
