package recovery

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Silence alone does not show that a data directory is lost. This file looks for the signs that it is not.

// evidence is a contact, and the node that has it.
type evidence struct {
	call.Contact
	witness model.NodeID
}

// evidenceOf returns what the survivors know of a node. This node's part is current, however old the survey is.
func (v *survey) evidenceOf(name model.NodeID) []evidence {
	h := v.service.host
	all := []evidence{{h.Contact(name), h.Self()}}
	for _, n := range v.survivors() {
		i := slices.IndexFunc(n.report.Contacts, func(c call.Contact) bool { return c.Node == name })
		if i >= 0 && n.ID != h.Self() {
			all = append(all, evidence{n.report.Contacts[i], n.ID})
		}
	}
	return all
}

// lostDisksOf returns the data directories of a named node that are gone. It fails unless there are any.
func (v *survey) lostDisksOf(name model.NodeID, catalogs []call.Catalog) ([]model.DiskID, *model.Error) {
	var heard, signs []evidence
	for _, e := range v.evidenceOf(name) {
		if e.Disk != 0 {
			heard = append(heard, e)
		} else if e.Sign != "" {
			signs = append(signs, e)
		}
	}
	// A node that proves to run on another directory is a survivor, and explains whatever its address does.
	if len(heard) == 0 && len(signs) > 0 {
		return nil, respondsWithSign(signs[0].witness, signs[0].Contact)
	}
	isHeard := func(disk model.DiskID) bool {
		return slices.ContainsFunc(heard, func(e evidence) bool { return e.Disk == disk })
	}
	// An older catalog can list a directory that the node has long since replaced.
	if len(heard) > 0 {
		catalogs = catalogs[:1]
	}
	lost := slices.DeleteFunc(disksOf(name, catalogs), isHeard)
	switch {
	case len(lost) > 0:
		return lost, nil
	case len(heard) == 0:
		return nil, model.Errorf(model.NotFound, "node %.200q is not part of the cluster, according to the newest "+
			"metadata that survives; if it joined later, leave it out", name)
	}
	// The node's own report is the least convincing one.
	witness := heard[max(0, slices.IndexFunc(heard, func(e evidence) bool { return e.witness != name }))].witness
	return nil, refused("node %s is not lost: node %s has reached it within the last %v; name only the nodes whose "+
		"data is gone, and if it has just stopped, try again", name, witness, Silence)
}

func respondsWithSign(witness model.NodeID, c call.Contact) *model.Error {
	return refused("node %s may not be lost: node %s finds that %s; correct that so that the node rejoins, "+
		"or, if its data is really gone, stop whatever responds at its address and try again", c.Node, witness, c.Sign)
}

// disksOf returns the data directories that catalogs list for a node or its replicas.
func disksOf(name model.NodeID, catalogs []call.Catalog) (disks []model.DiskID) {
	add := func(node model.NodeID, disk model.DiskID) {
		if node == name && !slices.Contains(disks, disk) {
			disks = append(disks, disk)
		}
	}
	for _, c := range catalogs {
		for _, n := range c.Nodes() {
			add(n.ID, n.Disk)
		}
		for _, g := range c.Groups() {
			for _, r := range g.Replicas {
				add(r.Node, r.Disk)
			}
			add(g.Change.Add.Node, g.Change.Add.Disk)
		}
	}
	return disks
}

func writesToStore(at model.Wall) *model.Error {
	return refused("the named nodes may not be lost: they have written to the object store since the last look, at %s, "+
		"so they had a quorum of their own; restore the network between the nodes, or stop them, and print the plan again",
		dateOf(at))
}

func dateOf(at model.Wall) string { return time.Unix(0, int64(at)).UTC().Format(time.RFC3339) }
