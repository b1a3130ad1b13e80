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
	askAgainAfter = 500 * time.Millisecond
	surveyTimeout = 3 * time.Second
)

// survey collects a report from every node that survives.
type survey struct {
	service   *Service
	request   call.InspectReplicas
	lostDisks []model.DiskID // of the named nodes
	nodes     []surveyed     // by name
	asks      map[uint64]int // to the index in nodes
	askAt     model.Mono
	deadline  model.Mono
}

type surveyed struct {
	id      model.NodeID
	report  *call.ReplicaReport // nil until it has responded
	problem string
}

// newSurvey finds the lost data directories in the catalog. It fails if a named node still runs on one.
func (s *Service) newSurvey(req call.InspectReplicas) (*survey, *model.Error) {
	catalog := s.host.Catalog()
	v := &survey{service: s, request: req, asks: map[uint64]int{}, deadline: s.host.Now().Add(surveyTimeout)}
	for _, name := range req.Lost {
		disks := disksOf(catalog, name)
		running, isRunning := s.host.Heard(name)
		// A node that runs on a new directory is a survivor, and the former one is lost.
		lost := slices.DeleteFunc(disks, func(disk model.DiskID) bool { return isRunning && disk == running })
		if isRunning && len(lost) == 0 {
			return nil, stillReachable(name, s.host.Self())
		}
		v.lostDisks = append(v.lostDisks, lost...)
	}
	for _, n := range catalog.Nodes() {
		if !v.isLost(n.Disk) {
			v.nodes = append(v.nodes, surveyed{id: n.ID})
		}
	}
	return v, nil
}

// disksOf returns the data directories that the catalog lists for a node or its replicas.
func disksOf(c model.Catalog, name model.NodeID) (disks []model.DiskID) {
	for _, n := range c.Nodes() {
		if n.ID == name {
			disks = append(disks, n.Disk)
		}
	}
	for _, g := range c.Groups() {
		for _, r := range append(slices.Clip(g.Replicas), g.Change.Add) {
			if r.Node == name && !slices.Contains(disks, r.Disk) {
				disks = append(disks, r.Disk)
			}
		}
	}
	return disks
}

func stillReachable(name, from model.NodeID) *model.Error {
	return model.Errorf(model.FailedPrecondition, "node %s is not lost: node %s has reached it within the last %v",
		name, from, Silence)
}

func (v *survey) isLost(disk model.DiskID) bool {
	return slices.Contains(v.lostDisks, disk) || v.service.IsLost(disk)
}

// advance asks the nodes that have not responded, and reports whether all have. An error ends the survey.
func (v *survey) advance() (complete bool, _ *model.Error) {
	s := v.service
	if now := s.host.Now(); now >= v.askAt {
		v.askAt = now.Add(askAgainAfter)
		for i := range v.nodes {
			if v.nodes[i].report == nil {
				s.lastAsk++
				v.asks[s.lastAsk] = i
				s.host.Inspect(v.nodes[i].id, s.lastAsk, new(v.request))
			}
		}
	}
	if !slices.ContainsFunc(v.nodes, func(n surveyed) bool { return n.report == nil }) {
		return true, v.checkSilence()
	}
	if s.host.Now() < v.deadline {
		return false, nil
	}
	return false, v.timeoutError()
}

// checkSilence fails if another node has heard a data directory that this one takes for lost.
func (v *survey) checkSilence() *model.Error {
	for _, name := range v.request.Lost {
		disks := disksOf(v.service.host.Catalog(), name)
		isItsLostDisk := func(disk model.DiskID) bool {
			return slices.Contains(disks, disk) && slices.Contains(v.lostDisks, disk)
		}
		for _, n := range v.nodes {
			if slices.ContainsFunc(n.report.Heard, isItsLostDisk) {
				return stillReachable(name, n.id)
			}
		}
	}
	return nil
}

func (v *survey) timeoutError() *model.Error {
	var waiting, silent []string
	for _, n := range v.nodes {
		if n.report != nil {
			continue
		}
		waiting = append(waiting, fmt.Sprintf("node %s has not reported: %s", n.id, cmp.Or(n.problem, "no response")))
		if _, heard := v.service.host.Heard(n.id); !heard {
			silent = append(silent, string(n.id))
		}
	}
	if len(silent) > 0 {
		return model.Errorf(model.FailedPrecondition, "a better replica may be on %s, which cannot be reached; "+
			"start every node that is not lost, and name all that are", strings.Join(silent, ", "))
	}
	return unavailable("%s; try again", strings.Join(waiting, "; "))
}

// Answer takes the response to Host.Inspect.
func (s *Service) Answer(id uint64, resp call.Response, err *model.Error) {
	if s.operation != nil {
		s.operation.survey.take(id, resp, err)
	}
	if s.metadata != nil {
		s.metadata.survey.take(id, resp, err)
	}
}

// take ignores a response to another survey. v may be nil.
func (v *survey) take(id uint64, resp call.Response, err *model.Error) {
	if v == nil {
		return
	}
	i, asked := v.asks[id]
	if !asked {
		return
	}
	if err != nil {
		v.nodes[i].problem = err.Message
		return
	}
	if report, ok := resp.(*call.ReplicaReport); ok {
		v.nodes[i].report = report
		v.service.next = v.service.host.Now()
	}
}

// candidate is a surviving replica.
type candidate struct {
	*call.ReplicaState
	node model.NodeID
	disk model.DiskID
}

// candidates returns the reported replicas of each group, in the order of their nodes.
func (v *survey) candidates() map[model.GroupID][]candidate {
	byGroup := map[model.GroupID][]candidate{}
	for _, n := range v.nodes {
		for i := range n.report.Replicas {
			r := &n.report.Replicas[i]
			byGroup[r.Group] = append(byGroup[r.Group], candidate{r, n.id, n.report.Disk})
		}
	}
	return byGroup
}

// survives reports whether a data directory has reported.
func (v *survey) survives(disk model.DiskID) bool {
	return slices.ContainsFunc(v.nodes, func(n surveyed) bool { return n.report.Disk == disk })
}
