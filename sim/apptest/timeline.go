package apptest

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/internal/testkit/viewer"
	"github.com/tapedeck/tapedeck/sim"
)

const (
	leaderInterval = 500 * time.Millisecond // between two samples of the leaders
	maxFilmItems   = 20_000                 // of each kind
	maxFilmLines   = 512
	maxFilmPoints  = 2048
	maxLabels      = 6 // messages named per request
	maxClientLanes = 12
)

// watchLeaders samples the leaders of all groups for the timeline.
func (c *Cluster) watchLeaders(cl *client.Client) {
	current := map[uint64]*sim.Lead{}
	for sleep(c.ctx, leaderInterval) {
		cluster, _ := cl.GetCluster(c.ctx) // the last known leaders remain during an outage
		for _, g := range cluster.GetGroups() {
			old := current[g.GetId()]
			if g.GetLeader() == "" || old != nil && old.Term >= g.GetTerm() {
				continue
			}
			lead := &sim.Lead{From: c.log.now(), Node: c.nodeIndex(g.GetLeader()), Term: g.GetTerm()}
			if old != nil {
				old.To, lead.Group = lead.From, old.Group
			} else {
				lead.Group, c.film.Groups = len(c.film.Groups), append(c.film.Groups, groupName(g))
			}
			current[g.GetId()] = lead
			c.film.Leads.Add(lead, maxFilmItems)
		}
	}
}

func groupName(g *tapedeckv1.GroupInfo) string {
	switch g.GetKind() {
	case tapedeckv1.GroupKind_GROUP_KIND_META:
		return "meta"
	case tapedeckv1.GroupKind_GROUP_KIND_COORDINATOR:
		return fmt.Sprint("coordinator ", g.GetId())
	}
	return fmt.Sprintf("%s/%d", g.GetTopic(), g.GetPartition())
}

// nodeIndex returns -1 for other hosts.
func (c *Cluster) nodeIndex(host string) int { return slices.Index(c.nodeNames(), host) }

// writeTimeline writes the run as a page of the simulator's viewer.
func (c *Cluster) writeTimeline(w io.Writer) error {
	f := &c.film
	clients := c.clientLanes()
	lanes := slices.Concat(clients, c.nodeNames())
	for _, name := range lanes {
		f.Nodes = append(f.Nodes, model.NodeID(name))
	}
	for _, lead := range f.Leads.List {
		lead.Node += len(clients)
	}
	for lane, name := range clients {
		f.Marks.Add(sim.Mark{Node: lane, Kind: markUp, Text: name + " starts", Group: -1}, maxFilmItems)
	}
	for _, e := range c.log.events {
		if e.at >= f.End { // the cluster's shutdown
			break
		}
		node := slices.Index(lanes, e.host)
		if slices.Contains(clients, e.host) {
			e.mark = cmp.Or(clientMarks[e.mark], e.mark)
		}
		f.Marks.Add(sim.Mark{At: e.at, Node: node, Kind: e.mark, Text: e.text, Group: -1}, maxFilmItems)
		for _, lead := range f.Leads.List {
			if e.mark == markDown && lead.Node == node && lead.From < e.at && e.at < cmp.Or(lead.To, f.End) {
				lead.To = e.at
			}
		}
	}
	for i := range c.history.exchanges {
		x := &c.history.exchanges[i]
		lane := slices.Index(clients, x.client)
		if lane < 0 {
			lane = slices.Index(lanes, x.node)
		}
		f.Calls.Add(&sim.Call{From: x.start, To: x.end, Node: lane, Client: x.client, Kind: x.op.Kind(),
			Text: c.describe(&x.op), Outcome: string(x.op.Outcome), Answer: x.outcome() + " at " + x.node}, maxFilmItems)
		if p, ack := x.op.Publish, x.op.Ack; x.op.Outcome == checker.OutcomeOK && p != nil {
			c.plot("high watermark", fmt.Sprintf("%s/%d", p.Topic, p.Partition), x.end, p.Offset+model.Offset(len(p.Messages)))
		} else if x.op.Outcome == checker.OutcomeOK && ack != nil {
			c.plot("cursor", fmt.Sprintf("%s %d", ack.Subscription, ack.Partition), x.end, ack.Cursor)
		}
	}
	run := viewer.Run{Title: c.t.Name(), Options: fmt.Sprintf("%+v", c.options), Film: f, Report: c.verdicts,
		History: c.history.checked, ClientLanes: len(clients)}
	if c.t.Failed() {
		failure := cmp.Or(c.failure.Load(), &appreplay.Report{Exit: sim.SafetyBroken, Verdict: appreplay.TestFailed})
		run.Exit = failure.Exit
		run.Verdict = failure.Verdict
		run.Why = "see the test's output"
		run.Stories = c.timelineStories()
	}
	return viewer.Write(w, run)
}

// clientMarks turns an application's crashes and restarts into the marks that end and begin a lane's life.
var clientMarks = map[string]string{markAppCrash: markDown, markNotice: markUp}

// clientLanes returns the hosts that get a lane above the nodes. Applications come first.
func (c *Cluster) clientLanes() []string {
	hosts := c.appHosts()
	for _, host := range c.clientHosts() {
		if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts[:min(len(hosts), maxClientLanes)]
}

func (c *Cluster) timelineStories() (stories []viewer.Story) {
	for _, m := range c.explained {
		s := c.storyOf(m)
		shown := viewer.Story{Title: c.storyTitle(m), Detail: strings.Join(s.causes, "; ")}
		for _, line := range s.withDeaths() {
			shown.Steps = append(shown.Steps, viewer.Step{At: line.at, Text: line.text})
		}
		stories = append(stories, shown)
	}
	return stories
}

func (c *Cluster) plot(kind, name string, at time.Duration, value model.Offset) {
	f := &c.film
	i := slices.IndexFunc(f.Lines, func(l *sim.Line) bool { return l.Name == name })
	if i < 0 && len(f.Lines) == maxFilmLines {
		f.Left++
		return
	} else if i < 0 {
		i, f.Lines = len(f.Lines), append(f.Lines,
			&sim.Line{Kind: kind, Name: name, Group: slices.Index(f.Groups, name), Node: -1})
	}
	points := &f.Lines[i].Points
	if n := len(points.List); kind == "cursor" || n == 0 || points.List[n-1].Value < uint64(value) {
		points.Add(sim.Point{At: at, Value: uint64(value)}, maxFilmPoints)
	}
}

// describe summarizes an operation and names its first messages.
func (c *Cluster) describe(op *checker.Op) string {
	words, messages := []string{subject(op)}, messagesOf(op)
	if ack := op.Ack; ack != nil && len(ack.Offsets) > 0 {
		words = append(words, fmt.Sprintf("partition %d, offsets %d", ack.Partition, ack.Offsets))
	} else if ack != nil {
		words = append(words, fmt.Sprintf("partition %d, below offset %d", ack.Partition, ack.Next))
	}
	for _, m := range messages[:min(len(messages), maxLabels)] {
		words = append(words, c.history.labels[m.hash])
	}
	if len(messages) > maxLabels {
		words = append(words, fmt.Sprintf("and %d more", len(messages)-maxLabels))
	}
	return strings.Join(words, " ")
}
