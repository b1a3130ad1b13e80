package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// surveyTimeout lets a node report that has just started, or has a slow link.
	surveyTimeout   = Silence + 10*time.Second
	maxAskDoublings = 3
)

// survey collects a report from every node that can be reached, whether it is named as lost or not.
type survey struct {
	service *Service
	request call.InspectNode
	// findsOthers adds the nodes that any other hears. The catalog of a node that does not lead can lack them.
	findsOthers bool

	nodes    []*surveyed // by name
	asks     map[uint64]*surveyed
	deadline model.Mono
}

type surveyed struct {
	model.Node
	report  *call.NodeInspection // nil until it has responded
	problem *model.Error         // of its last response

	askAt      model.Mono
	unanswered int // requests since its last response
}

func (s *Service) newSurvey(nodes []*model.Node, mapVersion uint64, findsOthers bool) *survey {
	v := &survey{
		service:     s,
		request:     call.InspectNode{MapVersion: mapVersion},
		findsOthers: findsOthers,
		asks:        map[uint64]*surveyed{},
	}
	v.add(model.Node{ID: s.host.Self()})
	for _, n := range nodes {
		v.add(*n)
	}
	return v
}

func (v *survey) find(id model.NodeID) (int, bool) {
	return slices.BinarySearchFunc(v.nodes, id, func(n *surveyed, id model.NodeID) int { return cmp.Compare(n.ID, id) })
}

func (v *survey) add(n model.Node) {
	if i, found := v.find(n.ID); !found {
		v.nodes = slices.Insert(v.nodes, i, &surveyed{Node: n})
		v.deadline = v.service.host.Now().Add(surveyTimeout)
	}
}

// advance asks the nodes that have not responded, and reports whether the survey is over.
func (v *survey) advance() bool {
	s := v.service
	known, isWaiting := len(v.nodes), false
	for _, n := range slices.Clone(v.nodes) {
		if n.report == nil && n.ID == s.host.Self() {
			report, err := s.Inspect(&v.request)
			v.record(n, report, err)
		} else if n.report == nil {
			isWaiting = v.askIfHeard(n) || isWaiting
		}
	}
	hasOwnReport := v.reportOf(s.host.Self()) != nil
	isComplete := hasOwnReport && !isWaiting && len(v.nodes) == known
	return isComplete || s.host.Now() >= v.deadline
}

// askIfHeard reports whether another node may still respond.
func (v *survey) askIfHeard(n *surveyed) bool {
	h := v.service.host
	triedFor, contact := h.Connect(n.Node), h.Contact(n.ID)
	switch {
	case contact.Disk == 0:
		return triedFor < Silence
	case contact.Empty:
		// It has no replica, and no catalog with which to respond.
		n.report = &call.NodeInspection{Disk: contact.Disk}
		return false
	case n.problem != nil && n.problem.Code == model.Unimplemented:
		return false
	}
	if h.Now() >= n.askAt {
		// A report can be large, and further ones would queue behind it on a slow link.
		n.askAt = h.Now().Add(askAgainAfter << min(n.unanswered, maxAskDoublings))
		n.unanswered++
		v.asks[v.service.ask(n.ID, new(v.request))] = n
	}
	return true
}

// take ignores a response to another request.
func (v *survey) take(id uint64, resp call.Response, err *model.Error) {
	if n := v.asks[id]; n != nil && n.report == nil {
		report, _ := resp.(*call.NodeInspection)
		v.record(n, report, err)
		v.service.pollNow()
	}
}

func (v *survey) record(n *surveyed, report *call.NodeInspection, err *model.Error) {
	n.report, n.problem = report, err
	n.unanswered = 0
	if report == nil || !v.findsOthers {
		return
	}
	for _, c := range report.Contacts {
		if c.Disk != 0 && !c.Empty {
			v.add(model.Node{ID: c.Node, Address: c.Address})
		}
	}
}

// reportOf returns nil for a node that has not reported.
func (v *survey) reportOf(id model.NodeID) *call.NodeInspection {
	if i, found := v.find(id); found {
		return v.nodes[i].report
	}
	return nil
}

// notReady is the error for a surveyed node that has reported no replica of the metadata.
func (v *survey) notReady(id model.NodeID) *model.Error {
	if i, found := v.find(id); found && v.nodes[i].problem != nil {
		return unavailable("node %s is not ready: %s; try again", id, v.nodes[i].problem.Message)
	}
	return unavailable("node %s is not ready; try again", id)
}

// survivors returns the nodes that have reported any replica.
func (v *survey) survivors() (nodes []*surveyed) {
	for _, n := range v.nodes {
		if n.report != nil && len(n.report.Copies) > 0 {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// survives reports whether a data directory has reported.
func (v *survey) survives(disk model.DiskID) bool {
	return slices.ContainsFunc(v.nodes, func(n *surveyed) bool { return n.report != nil && n.report.Disk == disk })
}

// checkComplete fails unless every node that has not reported is lost.
func (v *survey) checkComplete(isLost func(*surveyed) bool) *model.Error {
	var waiting, silent []string
	for _, n := range v.nodes {
		contact := v.service.host.Contact(n.ID)
		switch {
		case n.report != nil, isLost(n):
		case contact.Sign != "":
			return blocked("a better replica may be on node %s, which cannot be asked: %s; correct that, and try again",
				n.ID, contact.Sign)
		case contact.Disk == 0 && slices.ContainsFunc(v.evidenceOf(n.ID), func(e evidence) bool { return e.Disk != 0 }):
			// It runs, so neither starting it nor naming it as lost would help.
			waiting = append(waiting, fmt.Sprintf("node %s has not reported: only other nodes reach it", n.ID))
		case contact.Disk == 0:
			silent = append(silent, string(n.ID))
		case n.problem == nil:
			waiting = append(waiting, fmt.Sprintf("node %s has not reported: no response", n.ID))
		default:
			waiting = append(waiting, fmt.Sprintf("node %s has not reported: %s", n.ID, n.problem.Message))
		}
	}
	if len(silent) > 0 {
		return blocked("a better replica may be on %s, which cannot be reached; "+
			"start every node that is not lost, and name all that are", strings.Join(silent, ", "))
	}
	if len(waiting) > 0 {
		return unavailable("%s; try again", strings.Join(waiting, "; "))
	}
	return nil
}

// candidate is a surviving replica.
type candidate struct {
	*call.ReplicaCopy
	node model.NodeID
	disk model.DiskID
}

// candidates returns the reported replicas of each group, in the order of their nodes.
func (v *survey) candidates() map[model.GroupID][]candidate {
	byGroup := map[model.GroupID][]candidate{}
	for _, n := range v.survivors() {
		for i := range n.report.Copies {
			r := &n.report.Copies[i]
			byGroup[r.Group] = append(byGroup[r.Group], candidate{r, n.ID, n.report.Disk})
		}
	}
	return byGroup
}
