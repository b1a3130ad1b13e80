package scenario

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/faults"
	"github.com/tapedeck/tapedeck/sim/internal/workload"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// swarm seed= [nodes=3] [coordinators=1] [safety=40s] [liveness=1m] begins the
// description of a run with clients and faults of its own.
func (s *scenario) swarm(c *command) {
	if s.Runner != nil || s.plan != nil {
		c.fail("must be the first command; a file has one cluster or one swarm")
	}
	if !c.has("seed") {
		c.fail("requires seed= so that the run is reproducible")
	}
	o := config.Calm(c.num("seed", 0))
	o.Nodes, o.Coordinators = int(c.num("nodes", 3)), uint32(c.num("coordinators", 1))
	o.Safety, o.Liveness = c.duration("safety", o.Safety), c.duration("liveness", o.Liveness)
	if o.Nodes < 1 || o.Nodes > 9 {
		c.fail("nodes=%d is outside the range 1 to 9", o.Nodes)
	}
	o.Journal = s.journal
	s.plan = &o
}

// planWork [shared=false] [key_ordered=false] [attempts=] [member_limit=] [limit=] [workers=] [consumers=]
// [seekers=] [poison=] [lease=] is one more subscription of the first topic.
func (s *scenario) planWork(c *command) {
	s.plan.Work = append(s.plan.Work, config.WorkOptions{Shared: c.choice("shared", "false", "true") == "true",
		KeyOrdered: c.choice("key_ordered", "false", "true") == "true", Attempts: uint32(c.num("attempts", 0)),
		MemberLimit: uint32(c.num("member_limit", 0)), Limit: uint32(c.num("limit", 0)),
		Workers: int(c.num("workers", 0)), Consumers: int(c.num("consumers", 0)), Seekers: int(c.num("seekers", 0)),
		Poison: c.num("poison", 0), Lease: c.duration("lease", 0), Outage: c.duration("outage", 0),
		WithoutBreaker: c.choice("without_breaker", "false", "true") == "true"})
}

// strike KIND [NODE [PEER]] at= [for=] and what the kind needs
func (s *scenario) strike(c *command) {
	if s.plan == nil && !c.has("on") {
		c.fail("can be used only in a swarm scenario, unless it has on=")
	}
	k := config.Strike{Kind: c.arg("kind")}
	if !slices.Contains(config.StrikeKinds(), k.Kind) {
		c.fail("%q is not one of %s", k.Kind, strings.Join(config.StrikeKinds(), ", "))
	}
	k.At, k.For, k.By = c.duration("at", 0), c.duration("for", 0), c.duration("by", 0)
	k.Again, k.Stays = c.choice("again", "false", "true") == "true", c.choice("stays", "false", "true") == "true"
	k.Free, k.Where, k.Draw = c.num("free", 0), c.str("where", ""), c.num("draw", 0)
	readPoint(c, &k)
	if k.On == "" && k.Kind != config.StrikePowerCut && k.Kind != config.StrikeRolling {
		k.Node = s.planNode(c)
	}
	if k.On == "" && slices.Contains([]string{config.StrikeCut, config.StrikeOneWay, config.StrikeHold, config.StrikeReset,
		config.StrikeSlowLink}, k.Kind) {
		k.Peer = s.planNode(c)
	}
	k.Call = c.str("call", "")
	if _, known := faults.DiskCalls[k.Call]; !known && k.Kind == config.StrikeFail {
		c.fail("call=%s is not one of read, sync, write", k.Call)
	}
	if v := c.str("unsynced", ""); v != "" {
		k.Unsynced = strings.Split(v, ",")
		for _, u := range k.Unsynced {
			if !slices.Contains([]string{string(config.LoseUnsynced), string(config.KeepUnsynced), string(config.TearUnsynced)},
				u) {
				c.fail("unsynced=%s is not one of lose, keep, torn", u)
			}
		}
	}
	if s.plan == nil {
		s.nemesis.Points.Plan(k)
		return
	}
	s.plan.Strikes = append(s.plan.Strikes, k)
}

// readPoint reads on=KIND [nth=1] [peer=false], which take the place of a strike's time and nodes.
func readPoint(c *command, k *config.Strike) {
	if k.On = c.str("on", ""); !c.has("on") {
		if k.Kind == config.StrikeError || k.Kind == config.StrikeDelay {
			c.fail("%s needs on=, a kind of operation such as disk/sync/journal", k.Kind)
		}
		return
	}
	class, verb, _ := strings.Cut(k.On, "/")
	k.Nth, k.OnPeer = c.num("nth", 1), c.choice("peer", "false", "true") == "true"
	switch {
	case verb == "" || !slices.Contains(world.Classes, class):
		c.fail("on=%s must start with one of %s/", k.On, strings.Join(world.Classes, "/, "))
	case !faults.FitsPoint(k.Kind, class):
		c.fail("%s does not apply to %s operations", k.Kind, class)
	case c.has("at"):
		c.fail("takes either at= or on=")
	case k.Nth == 0:
		c.fail("nth counts from 1")
	}
}

// planNode reads a node's name. A strike on one that joins comes in time or not.
func (s *scenario) planNode(c *command) model.NodeID {
	name := c.arg("node")
	if n, err := strconv.Atoi(strings.TrimPrefix(name, "n")); err != nil || n < 1 || n > 99 || name[0] != 'n' {
		c.fail("%q is not a node's name, such as n1", name)
	}
	return model.NodeID(name)
}

// verdict runs what was described and prints what it came to.
func (s *scenario) verdict(c *command) {
	if len(s.plan.Topics) == 0 {
		c.fail("needs a topic")
	}
	for _, t := range s.plan.Topics {
		if int(t.Replicas) > s.plan.Nodes || t.Replicas == 0 || t.Partitions == 0 {
			c.fail("topic %s needs at least %d nodes for its replicas, and at least one partition", t.Name, t.Replicas)
		}
	}
	r := workload.Watch(*s.plan, s.see)
	s.exit, s.hash = max(s.exit, r.Exit), r.Hash
	s.why, s.report, s.broken, s.history = r.Why, r.Report, r.Broken, r.History
	s.counts = r.FaultPoints
	s.print("%s", r.Finding())
}

// turn sets the options of one concern.
func (s *scenario) turn(c *command, group string) {
	for _, g := range s.plan.Knobs() {
		if g.Name != group {
			continue
		}
		for _, k := range g.Knobs {
			if v := c.str(k.Name, ""); v != "" {
				if err := k.Set(v); err != nil {
					c.fail("%s=%v", k.Name, err)
				}
			}
		}
	}
}
