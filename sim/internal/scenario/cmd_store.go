package scenario

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/faults"
	"github.com/tapedeck/tapedeck/sim/internal/workload"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// store down|stall|up|read-only|no-delete, store list TOPIC/P, store lose|corrupt TOPIC/P [offset=0].
// store begin-copy lists the store, and store end-copy copies the listed objects that still exist.
func (s *scenario) store(c *command) {
	b := s.World.Objects
	if b.Store == nil {
		c.fail("needs a cluster with store=LATENCY")
	}
	action := c.arg("action")
	switch action {
	case "down", "stall", "up", "read-only", "no-delete":
		b.Down, b.Stalled = action == "down", action == "stall"
		b.RefusesPut, b.RefusesDelete = action == "read-only", action == "read-only" || action == "no-delete"
		return
	case "begin-copy":
		b.AtDisaster, s.copyNext = b.BeginCopy()
		return
	case "end-copy":
		if s.copyNext == nil {
			c.fail("needs store begin-copy")
		}
		for s.copyNext() {
		}
		return
	case "list", "lose", "corrupt":
	default:
		c.fail("unknown action %q; use down, stall, up, read-only, no-delete, begin-copy, end-copy, list, lose or corrupt",
			action)
	}
	name, offset := c.arg("topic/partition"), model.Offset(c.num("offset", 0))
	if s.groups[name] == 0 {
		c.fail("unknown partition %q", name)
	}
	for _, o := range b.Store.Objects("") {
		k, page := world.ParseObjectKey(o.Key), strings.HasSuffix(o.Key, ".page")
		switch {
		case k.Group != s.groups[name] || !k.Data:
		case action == "list" && page:
			s.print("page [%d, %d)", k.First, k.Second)
		case action == "list":
			s.print("object [%d, %d)", k.First, k.Second)
		case page || offset < k.First || offset >= k.Second:
		case action == "lose":
			b.Damaged = true
			b.Store.Lose(o.Key)
		default:
			b.Damaged = true
			b.Store.Corrupt(o.Key)
		}
	}
}

// tiers TOPIC [sizes=true] prints the offsets of each partition in the object store and on disk, and their sizes.
func (s *scenario) tiers(c *command) {
	sizes := c.choice("sizes", "false", "true") == "true"
	result, err := s.askNow(s.client(c, "operator"), &call.GetTopic{Name: c.arg("topic")}, 5*time.Second)
	if err != nil {
		s.print("%s", failure(err))
		return
	}
	topic := result.(*call.GetTopicResult)
	if topic.Tiering.Warning != "" {
		s.print("%s", topic.Tiering.Warning)
	} else {
		s.print("local retention %v", topic.Tiering.LocalRetention)
	}
	for _, p := range topic.Partitions {
		if p.Err != nil {
			s.print("%d %s", p.Partition, failure(p.Err))
		} else if t := p.Tier; t != nil {
			s.print("%d store [%d, %d) disk [%d, %d)%s", p.Partition, p.LogStart, t.TieredEnd, t.LocalStart,
				p.HighWatermark, strings.TrimSuffix(": "+t.Problem, ": "))
			if sizes {
				s.print("  %d kB in the store, %d kB on disk", t.TieredBytes/1000, t.LocalBytes/1000)
			}
		}
	}
}

// backup TOPIC [metrics=true] prints each partition's BACKUP-END and STORE, and the metrics that alerts use.
func (s *scenario) backup(c *command) {
	result, err := s.askNow(s.client(c, "operator"), &call.GetTopic{Name: c.arg("topic")}, 5*time.Second)
	if err != nil {
		s.print("%s", failure(err))
		return
	}
	for _, p := range result.(*call.GetTopicResult).Partitions {
		if p.Tier != nil {
			s.print("%d backup-end %d: %s", p.Partition, p.Tier.BackupEnd, cmp.Or(withoutKeys(p.Tier.Problem), "ok"))
		}
	}
	if c.choice("metrics", "false", "true") == "false" {
		return
	}
	ages, up := s.World.BackupMetrics()
	s.print("store up on %d nodes; minutes behind: messages %d, cursors %d, catalog %d", up,
		ages[0]/time.Minute, ages[1]/time.Minute, ages[2]/time.Minute)
}

// withoutKeys hides object keys, which change with any change of timing.
func withoutKeys(text string) string {
	words := strings.Split(text, " ")
	for i, word := range words {
		if strings.IndexByte(word, '/') == len(model.FormatClusterID(0)) {
			words[i] = "KEY" + word[len(strings.TrimRight(word, ":;,")):]
		}
	}
	return strings.Join(words, " ")
}

// coldcopy stops all nodes, copies their directories for rollback, and starts them again.
func (s *scenario) coldCopy(*command) { s.cold = s.World.CopyDirectories() }

// rollback stops all nodes and starts them from the cold copy.
func (s *scenario) rollBack(c *command) {
	if len(s.cold) != len(s.World.Nodes) || s.World.Objects.Store == nil {
		c.fail("needs a cluster with store=LATENCY and a coldcopy of all nodes")
	}
	s.World.RollBack(s.cold)
	s.Runner = workload.NewRunner(s.World)
	clear(s.calls)
}

// destroy replaces all nodes by a new, empty cluster on the same object store, or on its copy if there is one.
func (s *scenario) destroy(c *command) {
	b := s.World.Objects
	if b.Store == nil {
		c.fail("needs a cluster with store=LATENCY")
	}
	store := b.Store
	if s.copyNext != nil {
		store, b.Damaged = b.AtDisaster.Store, true
	}
	s.World.CloseEngines()
	s.sources = append(s.sources, b.ClusterID)
	s.Runner, s.copyNext, s.cold = s.Successor(store.Clone(), s.see.Line), nil, nil
	s.nemesis, s.counts = faults.New(s.World), nil
	clear(s.calls)
}

// restore [own=true] [source=N] runs `tapedeck restore` and prints its report. N counts destroyed clusters from 1.
func (s *scenario) restoreCluster(c *command) {
	finished := false
	q := &call.Restore{TakeOwnership: c.choice("own", "false", "true") == "true"}
	if n := c.num("source", 0); n > uint64(len(s.sources)) {
		c.fail("only %d clusters were destroyed", len(s.sources))
	} else if n > 0 {
		q.Source = s.sources[n-1]
	}
	warn := func(text string) {
		if text != "" {
			s.print("  warning: %s", withoutKeys(text))
		}
	}
	s.Restore(s.client(c, "operator"), q, func(result call.ClientResult, err *model.Error) {
		if finished = true; err != nil {
			text := failure(err)
			for i, cluster := range s.sources {
				text = strings.ReplaceAll(text, model.FormatClusterID(cluster), strconv.Itoa(i+1))
			}
			s.print("%s", text)
			return
		}
		report := result.(*call.RestoreStatus)
		warnings, ancestors := report.Notes()
		for _, text := range warnings {
			warn(text)
		}
		for _, cluster := range ancestors {
			s.print("cluster %d is not owned", 1+slices.Index(s.sources, cluster))
		}
		for _, p := range report.Partitions {
			s.print("%s/%d recovered [%d, %d)", p.Topic, p.Partition, p.Start, p.End)
			warn(p.Warning)
		}
		for _, sub := range report.Subscriptions {
			s.print("%s clamped %d", sub.Ref, sub.Clamped)
			warn(sub.Warning)
		}
	})
	if stuck := s.Until(&finished, "the restore"); stuck != "" {
		s.print("%s", stuck)
	}
}

// flags NODE store=none|other|same sets a node's --object-store for its later starts.
func (s *scenario) flags(c *command) {
	s.World.FlagMistake.Set(model.NodeID(c.arg("node")), c.choice("store", "same", "none", "other"))
}
