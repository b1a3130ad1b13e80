package kafkagroup

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/kafka/consumergroup"
	"github.com/tapedeck/tapedeck/core/model"
)

// Route serves a call that goes to the coordinator of one group.
func Route(h Host, c call.GroupCall) {
	if err := consumergroup.Validate(c); err != nil {
		h.Reply(nil, err)
		return
	}
	coordinator := coordinatorOf(h.Catalog(), c.GroupName())
	// A client sends one request at a time to its coordinator, so waiting for a leader would keep it at this node.
	if err := h.CheckReachable(coordinator); err != nil {
		h.Reply(nil, err)
		return
	}
	// The coordinator may have forgotten the share group, and would then accept the name.
	takesNameOfShareGroup := startsConsumerGroup(c) && hasShareSubscriptions(h.Catalog(), c.GroupName())
	if !takesNameOfShareGroup {
		dispatch(h, coordinator, c)
		return
	}
	h.WithFreshCatalog(func(catalog call.Catalog) {
		if hasShareSubscriptions(catalog, c.GroupName()) {
			h.Reply(nil, consumergroup.NotAConsumerGroup(c.GroupName()))
			return
		}
		dispatch(h, coordinator, c)
	})
}

func dispatch(h Host, coordinator model.GroupID, c call.GroupCall) {
	switch c := c.(type) {
	case *call.CommitOffsets:
		withTopics(h, func() { commitOffsets(h, coordinator, c) })
	case *call.GetGroup:
		withTopics(h, func() {
			askForGroup(h, c, func(d *call.GroupDescription) { describe(h, c, d) })
		})
	case *call.DeleteGroup:
		deleteGroup(h, coordinator, c)
	case *call.JoinGroup:
		joinGroup(h, coordinator, *c)
	case *call.SyncGroup:
		syncGroup(h, coordinator, *c)
	case *call.ConsumerHeartbeat:
		consumerHeartbeat(h, coordinator, *c)
	default:
		forward(h, coordinator, c, 0)
	}
}

func coordinatorOf(catalog call.Catalog, name string) model.GroupID {
	return call.GroupCoordinator(name, call.CountCoordinators(catalog))
}

// startsConsumerGroup reports whether a call can create a consumer group at its coordinator.
func startsConsumerGroup(c call.GroupCall) bool {
	switch c := c.(type) {
	case *call.JoinGroup, *call.CommitOffsets:
		return true
	case *call.ConsumerHeartbeat:
		return !c.Share && c.Generation == call.JoinEpoch
	}
	return false
}

func hasShareSubscriptions(catalog call.Catalog, name string) bool {
	return len(catalog.ShareSubscriptions(name)) > 0
}

// forward replies with the coordinator's response.
func forward(h Host, coordinator model.GroupID, req call.Request, wait time.Duration) {
	h.Send(coordinator, req, wait, func(resp call.Response, err *model.Error) { h.Reply(resp, err) })
}

// withTopics runs then with a fresh catalog, outside a restore. A stale one would hide a new topic's
// offsets, and the consumer would reset its position.
func withTopics(h Host, then func()) {
	h.WithFreshCatalog(func(catalog call.Catalog) {
		if err := tier.SettingsOf(catalog).CheckOpen(); err != nil {
			h.Reply(nil, err)
			return
		}
		then()
	})
}

// askForGroup runs then with the coordinator's description of a group, or with nil if that has none.
func askForGroup(h Host, c *call.GetGroup, then func(*call.GroupDescription)) {
	h.Send(coordinatorOf(h.Catalog(), c.Group), c, 0, func(resp call.Response, err *model.Error) {
		switch {
		case err == nil:
			then(resp.(*call.GroupDescription))
		case err.Code == model.NotFound:
			then(nil)
		default:
			h.Reply(nil, err)
		}
	})
}

// deleteGroup lets the coordinator go first, because only that knows whether the group has members. If the rest then
// fails, a share group still exists, and the request can be repeated.
func deleteGroup(h Host, coordinator model.GroupID, c *call.DeleteGroup) {
	askForGroup(h, &call.GetGroup{GroupRef: c.GroupRef}, func(d *call.GroupDescription) {
		switch {
		case d == nil:
			h.WithFreshCatalog(func(catalog call.Catalog) {
				if !hasShareSubscriptions(catalog, c.Group) {
					h.Reply(nil, consumergroup.NotFound(c.Group))
					return
				}
				unbind(h, c.Group)
			})
		case d.Type == call.GroupShare:
			h.Call(coordinator, c, func(call.Response) { unbind(h, c.Group) })
		default:
			forward(h, coordinator, c, 0)
		}
	})
}
