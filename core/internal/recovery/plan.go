package recovery

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// plan returns a loss for each partition and coordinator that has no quorum without the lost data directories.
// The survey must be complete.
func plan(c model.Catalog, v *survey) ([]call.Loss, *model.Error) {
	recovering := map[model.GroupID]bool{}
	for _, loss := range StateOf(c).Losses {
		if isPending(c, &loss) {
			recovering[loss.Group] = true
		}
	}
	candidates := v.candidates()
	var losses []call.Loss
	for _, g := range c.Groups() {
		members := countMembers(g, v)
		switch found := candidates[g.ID]; {
		case g.Kind == model.GroupMeta:
		case recovering[g.ID] && members.lost == 0:
		case len(found) < members.surviving: // a replica that knows a leader need not report
		case hasQuorum(found):
		case members.missing != "" && members.lost == 0: // the named nodes are not the cause
		case members.missing != "":
			return nil, model.Errorf(model.FailedPrecondition, "%s also had a replica in a former data directory of "+
				"node %s; name that node too", model.GroupText(c, g), members.missing)
		default:
			loss, err := chooseSurvivor(c, g, found, v)
			if err != nil {
				return nil, err
			}
			losses = append(losses, loss)
		}
	}
	return losses, nil
}

// memberCounts says what has become of the replicas that the catalog lists for a group.
type memberCounts struct {
	surviving, lost int
	missing         model.NodeID // has one in a data directory that has not reported and is not declared lost
}

func countMembers(g *model.Group, v *survey) (counts memberCounts) {
	for _, r := range membersOf(g) {
		switch {
		case v.isLost(r.Disk):
			counts.lost++
		case v.survives(r.Disk):
			counts.surviving++
		default:
			counts.missing = r.Node
		}
	}
	return counts
}

// compareLogs orders replicas as raft's elections do.
func compareLogs(a, b candidate) int {
	return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.LastIndex, b.LastIndex))
}

// hasQuorum reports whether the replicas have a leader or can elect one. It goes by the membership of the longest
// log, because the catalog can lag behind a change.
func hasQuorum(found []candidate) bool {
	if len(found) == 0 {
		return false
	}
	if slices.ContainsFunc(found, func(r candidate) bool { return r.Leads }) {
		return true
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

func nextTerm(found []candidate) uint64 {
	var highest uint64
	for _, r := range found {
		highest = max(highest, r.Term)
	}
	return highest + lostTerms
}

func chooseSurvivor(c model.Catalog, g *model.Group, found []candidate, v *survey) (call.Loss, *model.Error) {
	loss := call.Loss{Group: g.ID, Kind: g.Kind, Name: nameOf(c, g), Term: nextTerm(found)}
	// A replica that was still waiting for its first snapshot has nothing.
	usable := slices.DeleteFunc(slices.Clone(found), func(r candidate) bool { return r.LastIndex == 0 })
	if len(usable) == 0 {
		loss.Empty = true
		loss.Survivor = v.nodes[int(g.ID)%len(v.nodes)].id
		return loss, nil
	}
	withFiles := slices.DeleteFunc(slices.Clone(usable), func(r candidate) bool { return r.Emptied })
	if len(withFiles) > 0 {
		usable = withFiles
	}
	best := slices.MaxFunc(usable, func(a, b candidate) int {
		return cmp.Or(compareLogs(a, b), cmp.Compare(a.Committed, b.Committed))
	})
	if best.Copying {
		return loss, model.Errorf(model.FailedPrecondition, "node %s has an unfinished copy of %s; "+
			"restart that node, and try again", best.node, model.GroupText(c, g))
	}
	loss.Survivor, loss.Replica = best.node, best.Replica
	loss.Committed, loss.End = best.Committed, best.End
	loss.LastTime = best.LastTime
	return loss, nil
}

func nameOf(c model.Catalog, g *model.Group) string {
	if t, ok := c.TopicByID(g.Topic); ok {
		return fmt.Sprintf("%s/%d", t.Name, g.Partition)
	}
	return fmt.Sprintf("coordinator %d", g.ID)
}
