package recovery

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file has the reasons for which an operation refuses to plan or to start.

func (o *operation) isLost(disk model.DiskID) bool {
	return slices.Contains(o.lostDisks, disk) || slices.Contains(StateOf(o.catalogs()[0]).LostDisks, disk)
}

// checkSurvey fails unless the named nodes are gone, all others have reported, and the metadata is as this node thinks.
func (o *operation) checkSurvey(p *planner) *model.Error {
	// The backup can be from after a recovery that has given up this very survivor.
	for _, n := range o.survey.survivors() {
		if slices.Contains(StateOf(p.catalog).LostDisks, n.report.Disk) {
			return refused("the backup shows that an earlier recovery has declared the data directory of node %s lost, so "+
				"the cluster cannot continue from it; stop that node and save its messages with tapedeck export, and "+
				"if no other node survives, restore the backup with tapedeck restore", n.ID)
		}
	}
	if err := o.findLostDisks(); err != nil {
		return err
	}
	isLostNode := func(n *surveyed) bool { return o.isLost(n.Disk) }
	if err := o.survey.checkComplete(isLostNode); err != nil {
		return err
	}
	leads, canLead := o.metadata == nil, hasQuorum(o.survivors)
	metadata, _ := p.catalog.Group(model.MetaGroup)
	switch missing := p.membersOf(metadata).missing; {
	case canLead && o.request.MetadataOnly:
		return refused("it has a quorum without the lost nodes")
	case leads != canLead:
		return unavailable("the leader of the metadata is changing; try again")
	case !canLead && missing != "":
		return p.notNamed(metadata, missing)
	}
	return nil
}

// findLostDisks fails at any sign that a named node's data directory lives.
func (o *operation) findLostDisks() *model.Error {
	// The directories are refused, and their nodes may have rejoined with new ones since.
	if o.accepted != nil {
		return nil
	}
	o.lostDisks, o.refused = nil, nil
	declared := StateOf(o.catalogs()[0]).LostDisks
	for _, name := range o.request.Request.Lost {
		disks, err := o.survey.lostDisksOf(name, o.catalogs())
		if err != nil && o.hasRejoined(name) {
			continue
		}
		if err != nil {
			return err
		}
		o.lostDisks = append(o.lostDisks, disks...)
		if !slices.ContainsFunc(disks, func(disk model.DiskID) bool { return !slices.Contains(declared, disk) }) {
			o.refused = append(o.refused, name)
		}
	}
	return nil
}

// hasRejoined reports whether a node that runs may have got its directory after a recorded recovery. The command can
// then be repeated with the same list. The node counts as a survivor.
func (o *operation) hasRejoined(name model.NodeID) bool {
	catalog, report := o.catalogs()[0], o.survey.reportOf(name)
	if o.metadata != nil || report == nil || len(StateOf(catalog).Losses) == 0 {
		return false
	}
	metadata, _ := catalog.Group(model.MetaGroup)
	replica, isMember := metadata.On(name, report.Disk)
	return isMember && replica.Joined
}

// checkStore fails if the recovery would leave out a backup without the operator's consent, or one that exists.
func (o *operation) checkStore() *model.Error {
	problem := o.scan.problem
	if o.metadata != nil {
		problem = cmp.Or(o.metadata.storeProblem, problem)
	}
	var reading, failing *surveyed
	for _, n := range o.survey.survivors() {
		if n.report.StoreProblem == "" {
			reading = n
		} else if n.ID == o.service.host.Self() || o.scan.usesNode(n.ID) {
			failing = n
		}
	}
	hasWork := o.metadata != nil || len(o.scan.choices) > 0
	switch {
	case hasWork && reading != nil && failing != nil:
		return blocked("node %s cannot read the object store, but node %s can: %s; correct that, and try again",
			failing.ID, reading.ID, failing.report.StoreProblem)
	case problem != nil && !o.request.Request.WithoutStore:
		return blocked("the backup may have messages and changes that the survivors lack, but it cannot be read: %v; "+
			"correct that, or, if the object store is lost too, run tapedeck cluster recover with --without-object-store",
			problem)
	}
	return nil
}

// checkShown compares a plan with the last one that the operator has seen.
func (o *operation) checkShown(plan *call.RecoveryStatus) *model.Error {
	shown := o.request.Shown
	if shown == nil {
		return nil
	}
	if text := growth(&shown.Status, plan); text != "" {
		return refused("nothing was changed, because the loss has grown since the plan of %s: %s; "+
			"print the plan again, without --yes", dateOf(shown.Time), text)
	}
	sawAllBackups := !slices.ContainsFunc(shown.Status.Planned, func(l call.Loss) bool { return l.WithoutStore })
	if sawAllBackups && plan.BackupTime > shown.Status.BackupTime {
		return writesToStore(plan.BackupTime)
	}
	return nil
}
