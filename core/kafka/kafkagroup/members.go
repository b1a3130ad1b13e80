package kafkagroup

import (
	"cmp"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka/consumergroup"
	"github.com/tapedeck/tapedeck/core/model"
)

// chargedPrincipal returns the principal that is charged for what a request adds to a consumer group, or "".
func chargedPrincipal(h Host) string {
	caller, isAuthenticated := h.Caller()
	if !isAuthenticated {
		return ""
	}
	return caller.Principal
}

// joinGroup repeats the join if the coordinator asks for a confirmation; see call.GroupJoined.Confirm.
func joinGroup(h Host, coordinator model.GroupID, c call.JoinGroup) {
	c.Principal = chargedPrincipal(h)
	c.Revision = 0
	h.Send(coordinator, &c, call.MaxGroupWait, func(resp call.Response, err *model.Error) {
		joined, _ := resp.(*call.GroupJoined)
		if err != nil || joined.Confirm == 0 {
			h.Reply(resp, err)
			return
		}
		confirmed := c
		confirmed.Revision = joined.Confirm
		forward(h, coordinator, &confirmed, call.MaxGroupWait)
	})
}

func syncGroup(h Host, coordinator model.GroupID, c call.SyncGroup) {
	c.Principal = chargedPrincipal(h)
	forward(h, coordinator, &c, call.MaxGroupWait)
}

// consumerHeartbeat repeats the heartbeat if it would change the group; see call.ConsumerAssignment.Confirm.
func consumerHeartbeat(h Host, coordinator model.GroupID, c call.ConsumerHeartbeat) {
	c.Principal = chargedPrincipal(h)
	c.Revision = 0
	c.Viewer = auth.Viewer{}
	if caller, isAuthenticated := h.Caller(); isAuthenticated {
		c.Viewer = call.PolicyOf(h.Catalog()).ViewerOf(caller)
	}
	send := func() {
		c.MapVersion = h.Catalog().Version()
		h.Call(coordinator, &c, func(resp call.Response) {
			assignment := resp.(*call.ConsumerAssignment)
			if assignment.Confirm == 0 {
				h.Reply(assignment, nil)
				return
			}
			confirmed := c
			confirmed.Revision = assignment.Confirm
			forward(h, coordinator, &confirmed, 0)
		})
	}
	if c.Generation == call.JoinEpoch {
		withTopics(h, send) // it may convert the group
	} else {
		send()
	}
}

// commitOffsets commits the valid offsets, and reports an error for each of the others.
func commitOffsets(h Host, coordinator model.GroupID, c *call.CommitOffsets) {
	catalog := h.Catalog()
	valid := *c
	valid.Offsets = nil
	valid.MapVersion = catalog.Version()
	valid.Principal = chargedPrincipal(h)
	result := &call.OffsetsCommitted{Errs: make([]*model.Error, len(c.Offsets))}
	for i, o := range c.Offsets {
		t, err := kafkaTopic(catalog, o.Topic, o.Partition)
		if t != nil {
			err = cmp.Or(t.CheckID(o.TopicID), err)
		}
		result.Errs[i] = cmp.Or(err, consumergroup.ValidateOffset(&o))
		if result.Errs[i] == nil {
			o.TopicID = t.ID
			valid.Offsets = append(valid.Offsets, o)
		}
	}
	h.Call(coordinator, &valid, func(call.Response) { h.Reply(result, nil) })
}

// kafkaTopic returns the topic of a partition that Kafka clients can see.
func kafkaTopic(catalog call.Catalog, name string, p model.Partition) (*model.Topic, *model.Error) {
	t, ok := catalog.Topic(name)
	if !ok || t.Detached || t.IsHidden() {
		return nil, model.Errorf(model.NotFound, "topic %.260q does not exist", name)
	}
	return t, model.CheckPartition(t, "partition", p)
}
