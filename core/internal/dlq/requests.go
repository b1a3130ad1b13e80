package dlq

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxDismissed bounds the offsets that one request closes.
const maxDismissed = 1000

// RequestHost is the gateway, for one request. A failure of its own ends the request.
type RequestHost interface {
	// WithFreshCatalog runs then with a catalog that has all changes committed so far.
	WithFreshCatalog(then func(call.Catalog))
	// Call asks a raft group's leader.
	Call(g model.GroupID, req call.Request, then func(call.Response))
	Reply(result call.ClientResult, err *model.Error)
}

// Dismiss serves a DismissDeadLetters. It ignores the cursors of call.RedriveSubscription, because a partition also
// counts the letters below them.
func Dismiss(h RequestHost, c *call.DismissDeadLetters) {
	if err := model.ValidateTopicName("topic", c.Topic); err != nil {
		h.Reply(nil, err)
		return
	}
	h.WithFreshCatalog(func(catalog call.Catalog) {
		t, err := model.ResolveTopic(catalog, c.Topic, 0)
		if err == nil {
			err = model.CheckPartition(t, "partition", c.Partition)
		}
		if err != nil {
			h.Reply(nil, err)
			return
		}
		list := &call.ListOpen{To: c.End, Retained: true, Limit: maxDismissed}
		if c.Only != nil {
			list = &call.ListOpen{Retained: true, Among: []model.Offset{*c.Only}}
		}
		group := t.Partitions[c.Partition]
		transfer := &call.Transfer{Dismisses: catalog.ClusterVersion() >= compat.V8}
		h.Call(group, list, func(resp call.Response) { closeOffsets(h, c, group, transfer, resp.(*call.OpenOffsets)) })
	})
}

// closeOffsets counts the offsets that no redrive has closed first.
func closeOffsets(h RequestHost, c *call.DismissDeadLetters, group model.GroupID, transfer *call.Transfer,
	open *call.OpenOffsets) {
	out := &call.DeadLettersDismissed{}
	if c.Only == nil {
		out.Remaining = open.Count - uint64(len(open.Offsets))
	} else if *c.Only < open.LogStart || *c.Only >= open.End {
		h.Reply(nil, model.Errorf(model.NotFound, "partition %d of %s has no message at offset %d",
			c.Partition, c.Topic, *c.Only))
		return
	}
	if len(open.Offsets) == 0 {
		h.Reply(out, nil)
		return
	}
	transfer.Offsets = open.Offsets
	transfer.Below = open.LogStart
	transfer.Again = c.Only != nil // subjects single messages to the partition's limit on fragmentation
	h.Call(group, transfer, func(resp call.Response) {
		out.Dismissed = uint32(len(resp.(*call.Transferred).Closed))
		h.Reply(out, nil)
	})
}

// Backlog returns the part of a topic's backlog that the catalog knows. Without hasStatus, the partitions cannot
// leave out the letters of a consumer.
func Backlog(catalog call.Catalog, t *model.Topic) call.DeadLetterBacklog {
	ref, hasOthers := consumer(catalog, t)
	backlog := call.DeadLetterBacklog{Consumer: ref, AtMost: hasOthers || t.Cleanup.Compacts()}
	backlog.Sources = uint32(catalog.CountDeadLetterSources(t.Name))
	return backlog
}
