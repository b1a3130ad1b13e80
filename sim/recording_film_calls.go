package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// The code in recording*.go samples packets, requests, elections and offsets for the run viewer.
// A recording has a bounded size and does not affect the run.

// mostNamed is how many groups, offsets or ranges a text names one by one.
const mostNamed = 6

// packet keeps one that arrived or was lost.
func (f *Film) packet(w *world.World, from, to model.NodeID, data []byte, sent time.Duration, lost bool) {
	f.Bars.Add(sent, lost)
	a, b := w.Node(from), w.Node(to)
	if a == nil || b == nil || f.outside(sent) {
		return
	}
	p := Packet{Sent: sent, Got: w.Loop.Now, From: a.Index, To: b.Index, Lost: lost}
	rare := f.describe(w, &p, data)
	if rare {
		f.Rare.Add(p, filmRare)
	} else {
		f.Packets.Add(p, FilmPackets)
	}
}

// describe says what a packet carries, and whether that is seldom.
func (f *Film) describe(w *world.World, p *Packet, data []byte) (rare bool) {
	v, err := core.DecodePacket(data)
	if err != nil {
		p.Kind, p.Text = "broken", err.Error()
		return true
	}
	p.Kind = ""
	var parts []string
	for _, m := range v.Raft {
		g := f.group(w.Nodes[p.From], m.Group)
		if !slices.Contains(p.Groups, g) {
			p.Groups = append(p.Groups, g)
		}
		msg := m.Message
		switch msg.GetType() {
		case pb.MsgVote, pb.MsgVoteResp, pb.MsgPreVote, pb.MsgPreVoteResp, pb.MsgTimeoutNow:
			p.Kind, rare = "election", true
		case pb.MsgSnap:
			p.Kind, rare = "snapshot", true
		case pb.MsgApp:
			if len(msg.GetEntries()) > 0 && !rare {
				p.Kind = "append"
			} else {
				p.Kind = cmp.Or(p.Kind, "raft")
			}
		case pb.MsgHeartbeat, pb.MsgHeartbeatResp:
		default:
			p.Kind = cmp.Or(p.Kind, "raft")
		}
		if len(parts) < mostNamed {
			parts = append(parts, raftText(f.Groups[g], msg))
		}
	}
	if n := len(v.Raft) - mostNamed; n > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", n))
	}
	for _, c := range []struct {
		n    int
		what string
	}{{v.Requests, "asks"}, {v.Answers, "answers"}, {v.Hellos, "hello"}} {
		if c.n > 0 {
			parts = append(parts, fmt.Sprintf("%s %d", c.what, c.n))
			if p.Kind == "" || p.Kind == "raft" {
				p.Kind = c.what
			}
		}
	}
	p.Kind = cmp.Or(p.Kind, "beat")
	p.Text = fmt.Sprintf("%d bytes: %s", len(data), strings.Join(parts, " · "))
	return rare
}

func raftText(group string, m *pb.Message) string {
	text := fmt.Sprintf("%s %s term %d", group, strings.TrimPrefix(m.GetType().String(), "Msg"), m.GetTerm())
	if m.GetIndex() > 0 {
		text += fmt.Sprintf(" index %d", m.GetIndex())
	}
	if n := len(m.GetEntries()); n > 0 {
		text += fmt.Sprintf(" entries %d", n)
	}
	if m.GetCommit() > 0 {
		text += fmt.Sprintf(" commit %d", m.GetCommit())
	}
	if m.GetReject() {
		text += " no"
	}
	return text
}

// Asked keeps a client's call; told fills in what came of it.
func (f *Film) Asked(n *world.Node, client string, q call.Client) world.Answer {
	w := n.World
	if f.outside(w.Loop.Now) {
		return nil
	}
	kind := strings.TrimPrefix(fmt.Sprintf("%T", q), "*call.")
	if a, ok := q.(*call.Admin); ok {
		kind = strings.TrimPrefix(fmt.Sprintf("%T", a.Request), "*call.")
	}
	seen := &Call{From: w.Loop.Now, Node: n.Index, Client: client, Kind: callKinds(kind), Text: callText(q)}
	f.Calls.Add(seen, filmCalls)
	return func(result call.ClientResult, err *model.Error) { seen.told(w.Loop.Now, result, err) }
}

// callKinds are the words that people filter by.
func callKinds(kind string) string {
	switch kind {
	case "PublishBatch":
		return "publish"
	case "GetSubscription", "GetTopic":
		return "describe"
	}
	return strings.ToLower(strings.TrimSuffix(strings.TrimSuffix(kind, "Call"), "Subscription"))
}

func (c *Call) told(now time.Duration, result call.ClientResult, err *model.Error) {
	c.To = now
	out, _ := checker.OutcomeOf(err)
	c.Outcome = string(out)
	if err != nil {
		c.Answer = fmt.Sprintf("%s %s", err.Reason, err.Message)
		return
	}
	c.Answer = answerText(result)
	if acks, ok := result.(*call.AckCallResult); ok &&
		slices.ContainsFunc(acks.Results, func(a call.AckResult) bool { return a.Err != nil }) {
		c.Outcome = string(checker.OutcomeRefused)
	}
}

// callText is a call in few words.
func callText(q call.Client) string {
	switch q := q.(type) {
	case *call.Publish:
		return fmt.Sprintf("%s: %d messages, producer %d epoch %d sequence %d", q.Topic, len(q.Messages), q.Producer,
			q.Epoch, q.Sequence)
	case *call.PublishBatch:
		v, err := batch.ParseHeader(q.Batch)
		if err != nil {
			return fmt.Sprintf("%s/%d: %v", q.Topic, q.Partition, err)
		}
		return fmt.Sprintf("%s/%d: %d messages, producer %d epoch %d sequence %d", q.Topic, q.Partition, v.Count(),
			v.Producer(), v.Epoch(), v.Sequence())
	case *call.Fetch:
		return fmt.Sprintf("%s/%d from %d", q.Topic, q.Partition, q.Offset)
	case *call.Pull:
		return fmt.Sprintf("%s as %s, pull %d", q.Subscription, q.Member, q.PullSequence)
	case *call.Ack:
		return fmt.Sprintf("%s as %s generation %d: up to %s single %s", q.Subscription, q.Member, q.Generation,
			placesText(q.UpTo), placesText(q.Offsets))
	case *call.Nack:
		return fmt.Sprintf("%s as %s generation %d: %s", q.Subscription, q.Member, q.Generation, placesText(q.Offsets))
	case *call.Seek:
		return fmt.Sprintf("%s to %s %s", q.Subscription, world.CallTarget(q.To.Kind), placesText(q.Offsets))
	}
	_, fields := world.DescribeCall(q)
	return fields
}

func placesText(list []call.PartitionOffset) string {
	var parts []string
	for _, o := range list[:min(len(list), mostNamed)] {
		parts = append(parts, fmt.Sprintf("%d@%d", o.Partition, o.Offset))
	}
	if n := len(list) - mostNamed; n > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", n))
	}
	return strings.Join(parts, " ")
}

// answerText is a result in few words.
func answerText(result call.ClientResult) string {
	switch r := result.(type) {
	case *call.PublishResult:
		var parts []string
		for _, m := range r.Results[:min(len(r.Results), mostNamed)] {
			switch {
			case m.Err != nil:
				parts = append(parts, string(m.Err.Reason)+" "+m.Err.Message)
			case m.Duplicate:
				parts = append(parts, fmt.Sprintf("%d@%d again", m.Partition, m.Offset))
			default:
				parts = append(parts, fmt.Sprintf("%d@%d", m.Partition, m.Offset))
			}
		}
		return strings.Join(parts, " ")
	case *call.PublishBatchResult:
		return fmt.Sprintf("offset %d, duplicate %v", r.Base, r.Duplicate)
	case *call.FetchResult:
		return fmt.Sprintf("[%d, %d), high watermark %d", r.Offset, r.Next, r.HighWatermark)
	case *call.PullResult:
		parts := []string{fmt.Sprintf("generation %d", r.Generation)}
		for _, g := range r.Ranges[:min(len(r.Ranges), mostNamed)] {
			parts = append(parts, fmt.Sprintf("%d@[%d, %d)", g.Partition, g.From, g.To))
		}
		return strings.Join(parts, " ")
	case *call.AckCallResult:
		var parts []string
		for _, a := range r.Results[:min(len(r.Results), mostNamed)] {
			if a.Err != nil {
				parts = append(parts, string(a.Err.Reason)+" "+a.Err.Message)
				continue
			}
			parts = append(parts, fmt.Sprintf("cursor %d", a.Cursor))
		}
		return strings.Join(parts, " ")
	case *call.SeekResult:
		return fmt.Sprintf("generation %d, cursors %s", r.Generation, placesText(r.Cursors))
	}
	return ""
}

// Text is the film's events between From and Until in fixed columns, in the order
// in which they began: marks, calls, packets.
func (f *Film) Text() []string {
	type said struct {
		at   time.Duration
		line string
	}
	var all []said
	add := func(at time.Duration, node int, kind, text string) {
		if f.outside(at) {
			return
		}
		who := "all"
		if node >= 0 {
			who = string(f.Nodes[node])
		}
		all = append(all, said{at, world.FixedColumns(at, who, kind, text)})
	}
	for _, m := range f.Marks.List {
		add(m.At, m.Node, m.Kind, m.Text)
	}
	for _, c := range f.Calls.List {
		outcome := "open"
		if c.Outcome != "" {
			outcome = fmt.Sprintf("%s after %v: %s", c.Outcome, c.To-c.From, c.Answer)
		}
		add(c.From, c.Node, c.Kind, fmt.Sprintf("%s %s -> %s", c.Client, c.Text, outcome))
	}
	for _, list := range [][]Packet{f.Rare.List, f.Packets.List} {
		for _, p := range list {
			how := "in"
			if p.Lost {
				how = "LOST after"
			}
			add(p.Sent, p.From, p.Kind, fmt.Sprintf("to %s %s %v, %s", f.Nodes[p.To], how, p.Got-p.Sent, p.Text))
		}
	}
	slices.SortStableFunc(all, func(a, b said) int { return cmp.Compare(a.at, b.at) })
	lines := make([]string, len(all))
	for i := range all {
		lines[i] = all[i].line
	}
	return lines
}
