package recovery

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// choice is the copy from which a partition or coordinator would continue.
type choice struct {
	loss       call.Loss
	survivor   candidate // with a zero copy if there is none
	isUnlisted bool      // the catalog has dropped the survivor, and its node has not learned that
	damaged    []call.DamagedRange
	hasBackup  bool
	backupTime model.Wall // as in RecoveryStatus
}

// planner decides which groups need a recovery. Its survey must be complete.
type planner struct {
	catalog    call.Catalog
	survey     *survey
	candidates map[model.GroupID][]candidate
	isLost     func(model.DiskID) bool
	// usesUnlisted allows replicas that the catalog has dropped. Only a recovery of the metadata can list them again.
	usesUnlisted bool
	// waitsForStore means that recoveries which have started cannot read their backups.
	waitsForStore bool
}

// choose returns a choice for each partition and coordinator that has no quorum without the lost data directories.
func (p *planner) choose() ([]choice, *model.Error) {
	inProgress := map[model.GroupID]bool{}
	for _, loss := range StateOf(p.catalog).Losses {
		if isPending(p.catalog, &loss) {
			inProgress[loss.Group] = loss.WithoutStore || !p.waitsForStore
		}
	}
	var choices []choice
	for _, g := range p.catalog.Groups() {
		if g.Kind == model.GroupMeta {
			continue
		}
		members := p.membersOf(g)
		isLed := slices.ContainsFunc(members.surviving, func(c candidate) bool { return c.Leads })
		hasOtherCause := inProgress[g.ID] || isLed || members.missing != ""
		if hasQuorum(members.surviving) || (members.lost == 0 && hasOtherCause) {
			continue
		}
		if members.missing != "" {
			return nil, p.notNamed(g, members.missing)
		}
		c, err := p.chooseSurvivor(g, members.surviving)
		if err != nil {
			return nil, err
		}
		choices = append(choices, c)
	}
	return choices, nil
}

func (p *planner) notNamed(g *model.Group, n model.NodeID) *model.Error {
	return refused("%s also had a replica in a former data directory of node %s; start the node with that directory, "+
		"or name that node too", model.GroupText(p.catalog, g), n)
}

// members says what has become of the replicas that the catalog lists for a group.
type members struct {
	surviving []candidate
	lost      int
	missing   model.NodeID // has one in a data directory that has not reported and is not lost
}

func (p *planner) membersOf(g *model.Group) (m members) {
	for _, r := range listedReplicas(g) {
		i := slices.IndexFunc(p.candidates[g.ID], func(c candidate) bool { return c.Replica == r.ID })
		switch {
		case i >= 0:
			m.surviving = append(m.surviving, p.candidates[g.ID][i])
		case p.isLost(r.Disk):
			m.lost++
		case p.survey.survives(r.Disk):
			m.surviving = append(m.surviving, futureReplica(g, r))
		default:
			m.missing = r.Node
		}
	}
	return m
}

// listedReplicas returns the replicas that a group's nodes are to hold now.
func listedReplicas(g *model.Group) []model.Replica {
	var listed []model.Replica
	for _, r := range append(slices.Clip(g.Replicas), g.Change.Add) {
		held, ok := g.On(r.Node, r.Disk)
		if ok && !slices.Contains(listed, held) {
			listed = append(listed, held)
		}
	}
	return listed
}

// futureReplica describes the replica that a node creates once it has the catalog; see replica.NewLoader.
func futureReplica(g *model.Group, r model.Replica) candidate {
	state := call.ReplicaState{Group: g.ID, Replica: r.ID}
	if !r.Joined {
		state.Term, state.LastTerm, state.LastIndex = 1, 1, 1
		for _, id := range g.Founders {
			state.Voters = append(state.Voters, uint64(id))
		}
	}
	return candidate{&call.ReplicaCopy{ReplicaState: state, Applied: state.LastIndex}, r.Node, r.Disk}
}

// compareLogs orders replicas as raft's elections do. Of two equal logs, it prefers the one that knows more of it to
// be committed, and so has the newer membership.
func compareLogs(a, b candidate) int {
	return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.LastIndex, b.LastIndex),
		cmp.Compare(a.Applied, b.Applied))
}

// hasQuorum reports whether the replicas can elect a leader. It goes by the membership of the longest log, because the
// catalog can lag behind a change. A replica that says it leads proves nothing: it may not have noticed the loss yet.
func hasQuorum(found []candidate) bool {
	if len(found) == 0 {
		return false
	}
	hasMajority := func(voters []uint64) bool {
		present := 0
		for _, r := range found {
			if slices.Contains(voters, uint64(r.Replica)) {
				present++
			}
		}
		return present > len(voters)/2
	}
	longest := slices.MaxFunc(found, compareLogs)
	return hasMajority(longest.Voters) && (len(longest.OutgoingVoters) == 0 || hasMajority(longest.OutgoingVoters))
}

// nextTerm returns the first term of a new history. It is above those of earlier recoveries, even if the replicas have
// missed them.
func nextTerm(catalog call.Catalog, found []candidate) uint64 {
	highest := StateOf(catalog).Round * lostTerms
	for _, r := range found {
		highest = max(highest, r.Term)
	}
	return highest + lostTerms
}

func (p *planner) chooseSurvivor(g *model.Group, listed []candidate) (choice, *model.Error) {
	isListed := func(c candidate) bool {
		return slices.ContainsFunc(listed, func(l candidate) bool { return l.Replica == c.Replica })
	}
	found := listed
	if p.usesUnlisted {
		found = slices.Concat(listed, slices.DeleteFunc(slices.Clone(p.candidates[g.ID]), isListed))
	}
	c := choice{loss: call.Loss{Group: g.ID, Kind: g.Kind, Name: nameOf(p.catalog, g), Term: nextTerm(p.catalog, found)}}
	// The survivor may have missed an earlier recovery, after which the lost replicas gave out higher offsets.
	c.loss.Issued = StateOf(p.catalog).ResumedAt
	// A replica that was still waiting for its first snapshot has nothing.
	usable := slices.DeleteFunc(slices.Clone(found), func(r candidate) bool { return r.LastIndex == 0 })
	if len(usable) == 0 {
		hosts := p.survey.survivors()
		c.loss.Empty = true
		c.loss.Survivor = hosts[int(g.ID)%len(hosts)].ID
		c.survivor = candidate{ReplicaCopy: &call.ReplicaCopy{}}
		return c, nil
	}
	withFiles := slices.DeleteFunc(slices.Clone(usable), func(r candidate) bool { return r.Emptied })
	if len(withFiles) > 0 {
		usable = withFiles
	}
	best := slices.MaxFunc(usable, compareLogs)
	if best.Copying {
		return c, blocked("node %s has an unfinished copy of %s; restart that node, and try again",
			best.node, model.GroupText(p.catalog, g))
	}
	c.survivor = best
	c.isUnlisted = !isListed(best)
	c.loss.Survivor, c.loss.Replica = best.node, best.Replica
	for _, r := range p.survey.reportOf(best.node).Damaged {
		if r.Group == g.ID {
			c.damaged = append(c.damaged, r)
		}
	}
	return c, nil
}

func nameOf(c call.Catalog, g *model.Group) string {
	if t, ok := c.TopicByID(g.Topic); ok {
		return fmt.Sprintf("%s/%d", t.Name, g.Partition)
	}
	return fmt.Sprintf("coordinator %d", g.ID)
}
