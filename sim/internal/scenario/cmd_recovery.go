package scenario

import (
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func (s *scenario) lostNodes(c *command) (lost []model.NodeID) {
	for name := range strings.SplitSeq(c.str("lost", ""), ",") {
		lost = append(lost, s.node(c, name).ID)
	}
	return lost
}

// takeover NODE lost=A,B is tapedeck node recover --yes on a stopped node.
func (s *scenario) takeOver(c *command) {
	if err := s.down(c).RequestRecovery(s.lostNodes(c)); err != nil {
		s.print("%v", err)
	}
}

// responds NODE peer=A [error=true] makes a silent peer's address respond to the node with a TLS error, or not at all.
func (s *scenario) responds(c *command) {
	n, peer := s.node(c, c.arg("node")), s.node(c, c.str("peer", ""))
	sign := ""
	if c.choice("error", "true", "false") == "true" {
		sign = "its address responds with a TLS error"
	}
	n.Responds(peer.ID, sign)
}

// recover lost=A,B [yes=false] [without_store=false] [explain=false] runs tapedeck cluster recover.
func (s *scenario) recoverCluster(c *command) {
	const timeout = time.Minute
	cl := s.client(c, "operator")
	q := &call.RecoverCluster{Lost: s.lostNodes(c), Confirm: c.choice("yes", "false", "true") == "true"}
	q.WithoutStore = c.choice("without_store", "false", "true") == "true"
	explain := c.choice("explain", "false", "true") == "true"
	result, err := s.askNow(cl, q, timeout)
	isPending := func(l call.Loss) bool { return l.Pending }
	end := s.World.Loop.Now + timeout
	for err == nil && slices.ContainsFunc(result.(*call.RecoveryStatus).Recorded, isPending) && s.World.Loop.Now < end {
		s.World.Run(200*time.Millisecond, nil)
		result, err = s.askNow(cl, &call.RecoverCluster{}, timeout)
	}
	if err != nil {
		s.print("%s", failure(err))
		return
	}
	status := result.(*call.RecoveryStatus)
	s.World.NotePlan(status)
	for _, l := range slices.Concat(status.Recorded, status.Planned) {
		if l.WithoutStore {
			l.Name += ", without its backup,"
		}
		switch {
		case l.Started == 0 && l.Kind == model.GroupPartition:
			s.print("%s would continue on %s, and may lose offsets from %d", l.Name, l.Survivor, l.Committed)
		case l.Started == 0:
			s.print("%s would continue on %s", l.Name, l.Survivor)
		case l.Pending:
			s.print("%s waits for %s", l.Name, l.Survivor)
		case l.Kind == model.GroupPartition:
			s.print("%s continues on %s, and may have lost [%d, %d)", l.Name, l.Survivor, l.Committed, l.ResumeAt)
		default:
			s.print("%s continues on %s", l.Name, l.Survivor)
		}
	}
	for _, r := range status.Damaged {
		if explain && r.CompactedPartition != "" {
			s.print("%s may lose its compacted messages in [%d, %d)", r.CompactedPartition, r.From, r.To)
		}
	}
	if explain && len(status.Refused) > 0 {
		s.print("already refused: %v", status.Refused)
	}
}
