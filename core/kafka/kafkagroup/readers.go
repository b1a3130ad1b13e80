package kafkagroup

import (
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka/consumergroup"
	"github.com/tapedeck/tapedeck/core/model"
)

// Reader is a consumer group that has offsets or assigned partitions in a topic.
type Reader struct {
	Group   string
	Cursors []call.CursorState // its committed offsets there
}

// FindReaders passes a topic's readers to then, by name, even those that the caller may not see. It fails the request
// unless every coordinator responds.
func FindReaders(h Host, t *model.Topic, then func([]Reader)) {
	coordinators := call.CountCoordinators(h.Catalog())
	s := &readerSearch{h: h, topic: t, pending: coordinators, then: then}
	// A call can fail at once, which ends the request.
	for i := uint32(0); i < coordinators && !h.Ended(); i++ {
		h.Call(model.FirstCoordinatorGroup+model.GroupID(i), &call.ListGroups{}, func(resp call.Response) {
			s.describe(resp.(*call.GroupList).Groups)
		})
	}
}

// readerSearch has one call open at each coordinator.
type readerSearch struct {
	h       Host
	topic   *model.Topic
	pending uint32 // coordinators with groups left
	found   []Reader
	then    func([]Reader)
}

// describe asks for the groups of one coordinator in turn.
func (s *readerSearch) describe(groups []call.GroupSummary) {
	if len(groups) == 0 {
		s.pending--
		if s.pending == 0 {
			slices.SortFunc(s.found, func(a, b Reader) int { return strings.Compare(a.Group, b.Group) })
			s.then(s.found)
		}
		return
	}
	get := &call.GetGroup{GroupRef: call.GroupRef{Group: groups[0].Name}, Members: true, Offsets: true}
	askForGroup(s.h, get, func(d *call.GroupDescription) {
		// A share group reads through subscriptions.
		if d != nil && d.Type != call.GroupShare {
			s.take(get.Group, d)
		}
		s.describe(groups[1:])
	})
}

func (s *readerSearch) take(name string, d *call.GroupDescription) {
	r := Reader{Group: name}
	for _, o := range d.Offsets {
		if o.TopicID == s.topic.ID && o.Offset >= 0 {
			r.Cursors = append(r.Cursors, call.CursorState{Partition: o.Partition, Cursor: model.Offset(o.Offset)})
		}
	}
	isAssigned := false
	consumergroup.EachAssigned(d, func(_, topic string, _ model.Partition) {
		isAssigned = isAssigned || topic == s.topic.Name
	})
	if isAssigned || len(r.Cursors) > 0 {
		s.found = append(s.found, r)
	}
}
