package kafkagroup

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka/consumergroup"
	"github.com/tapedeck/tapedeck/core/model"
)

// describe names the topics of a coordinator's response, which may be nil, and adds the ends of their logs.
func describe(h Host, c *call.GetGroup, d *call.GroupDescription) {
	// A catalog that lacks a topic would hide its offsets.
	if err := h.CheckCatalog(); err != nil {
		h.Reply(nil, err)
		return
	}
	catalog := h.Catalog()
	d, err := withShareGroup(catalog, c.Group, d)
	if err != nil {
		h.Reply(nil, err)
		return
	}
	for i := range d.Offsets {
		if t, ok := catalog.TopicByID(d.Offsets[i].TopicID); ok && !t.Detached {
			d.Offsets[i].Topic = t.Name
		}
	}
	d.Offsets = slices.DeleteFunc(d.Offsets, func(o call.GroupOffset) bool { return o.Topic == "" })
	if c.Members && c.Offsets {
		d.Partitions, d.Unassigned = groupPartitions(catalog, d)
		d.Partitions = append(d.Partitions, blockingPartitions(h, d)...)
		d.Progress = nil // it can name topics that the caller may not see
	}
	if !c.Lag {
		h.Reply(d, nil)
		return
	}
	pending := len(d.Partitions) + 1 // one for this function, because a partition can finish at once
	finish := func() {
		pending--
		if pending == 0 {
			h.Reply(d, nil)
		}
	}
	for i := range d.Partitions {
		p := &d.Partitions[i]
		t, _ := catalog.TopicByID(p.TopicID)
		h.LocateEnd(t.Partitions[p.Partition], p.LagStart(), func(l *call.Located, err *model.Error) {
			p.Located = l
			p.Err = err
			finish()
		})
	}
	finish()
}

// groupPartitions merges a group's offsets with its assignments. The unassigned partitions have neither.
func groupPartitions(catalog call.Catalog, d *call.GroupDescription) (out, unassigned []call.GroupPartition) {
	rows := map[model.GroupID]int{}
	row := func(topic string, p model.Partition) *call.GroupPartition {
		t, err := kafkaTopic(catalog, topic, p)
		if err != nil {
			return &call.GroupPartition{}
		}
		if _, ok := rows[t.Partitions[p]]; !ok {
			rows[t.Partitions[p]] = len(out)
			out = append(out, call.GroupPartition{
				GroupOffset: call.GroupOffset{Topic: topic, TopicID: t.ID, Partition: p, Offset: call.NoOffset}})
		}
		return &out[rows[t.Partitions[p]]]
	}
	for _, o := range d.Offsets {
		row(o.Topic, o.Partition).GroupOffset = o
	}
	consumergroup.EachAssigned(d, func(member, topic string, p model.Partition) { row(topic, p).Member = member })
	known := len(out)
	for _, p := range d.Progress {
		if t, ok := catalog.TopicByID(p.TopicID); ok && !t.Detached {
			row(t.Name, p.Partition).Progress = p.CommitProgress
		}
	}
	if len(out) > known {
		out, unassigned = out[:known:known], out[known:]
	}
	slices.SortFunc(out, func(a, b call.GroupPartition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return out, unassigned
}

// blockingPartitions returns the unavailable partitions of the topics on which a share group has no subscription yet.
func blockingPartitions(h Host, d *call.GroupDescription) (blocking []call.GroupPartition) {
	if d.Type != call.GroupShare {
		return nil
	}
	unbound := map[string]bool{}
	for i := range d.Consumers {
		for _, name := range d.Consumers[i].Topics {
			unbound[name] = true
		}
	}
	for _, s := range d.Subscriptions {
		delete(unbound, s.Topic)
	}
	for _, name := range slices.Sorted(maps.Keys(unbound)) {
		t, err := kafkaTopic(h.Catalog(), name, 0)
		if err != nil {
			continue
		}
		for p, id := range t.Partitions {
			if h.CheckReachable(id) != nil {
				blocking = append(blocking, call.GroupPartition{GroupOffset: call.GroupOffset{
					Topic: name, TopicID: t.ID, Partition: model.Partition(p), Offset: call.NoOffset}})
			}
		}
	}
	return blocking
}

// withShareGroup returns a coordinator's description, which may be nil, with what the catalog knows of a share group.
func withShareGroup(catalog call.Catalog, name string, d *call.GroupDescription,
) (*call.GroupDescription, *model.Error) {
	subscriptions := catalog.ShareSubscriptions(name)
	switch {
	case d == nil && len(subscriptions) == 0:
		return nil, consumergroup.NotFound(name)
	case d == nil:
		d = &call.GroupDescription{GroupSummary: consumergroup.EmptyShareGroup(name)}
	case d.Type != call.GroupShare:
		return d, nil
	}
	for _, s := range subscriptions {
		if s.DetachedTopic == "" {
			d.Subscriptions = append(d.Subscriptions,
				call.ShareSubscription{Topic: s.TopicName, Ref: s.Ref(), Automatic: s.Settings.Automatic == model.On})
		}
	}
	assignments := map[string][]call.TopicPartitions{} // members mostly have the same topics
	for i := range d.Consumers {
		c := &d.Consumers[i]
		key := strings.Join(c.Topics, " ")
		if _, known := assignments[key]; !known {
			assignments[key] = consumergroup.ShareAssignment(catalog, c.Topics)
		}
		c.Assigned = slices.Clone(assignments[key]) // the permission check removes topics in place
	}
	return d, nil
}

// GetConfig replies with a group's configuration. Without a name, it adds the names of all groups that have one.
func GetConfig(h Host, c *call.GetGroupConfig) {
	reply := func(catalog call.Catalog) {
		shares := catalog
		result := &call.GroupConfigResult{Config: shares.GroupConfig(c.Group), MapVersion: catalog.Version()}
		if c.Group == "" {
			result.Names = shares.ConfiguredGroups()
		}
		h.Reply(result, nil)
	}
	if c.Fresh {
		h.WithFreshCatalog(reply)
	} else {
		h.WithCatalog(reply)
	}
}
