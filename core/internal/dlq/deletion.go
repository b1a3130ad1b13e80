package dlq

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// GuardDeletion runs then, unless req deletes without force a former dead-letter topic in which letters wait. The
// metadata group refuses to delete a current one, but it does not know a topic's messages.
func GuardDeletion(h RequestHost, req call.Request, then func()) {
	c, isDeletion := call.Unwrap(req).(*call.DeleteTopic)
	if !isDeletion || c.Force {
		then()
		return
	}
	h.WithFreshCatalog(func(catalog call.Catalog) {
		t, exists := catalog.Topic(c.Name)
		if !exists || !t.WasDeadLetterTopic || catalog.CountDeadLetterSources(c.Name) > 0 {
			then()
			return
		}
		check := &deletionCheck{h: h, topic: t, then: then}
		check.countFrom(0)
	})
}

// GuardDetachment runs then, unless c is Pub/Sub's deletion of a topic in which a subscription's dead letters wait.
// As in Google's service, clients can delete the resources that they have created in any order.
func GuardDetachment(h RequestHost, c *call.Admin, then func()) {
	req, isDetachment := call.Unwrap(c.Request).(*call.DetachTopic)
	if !isDetachment || c.Force {
		then()
		return
	}
	h.WithFreshCatalog(func(catalog call.Catalog) {
		t, exists := catalog.Topic(req.Name)
		if !exists || !isInNativeUse(catalog, t) {
			then()
			return
		}
		FindWaiting(h, catalog, t, func(waiting Waiting) {
			if waiting.Count == 0 {
				then()
				return
			}
			h.Reply(nil, model.Errorf(model.FailedPrecondition, "topic %q has waiting dead letters (%d); redrive or "+
				"dismiss them first, or run: tapedeck topic delete %s --force", t.Name, waiting.Count, t.Name))
		})
	})
}

// isInNativeUse reports whether a subscription sends dead letters to t, and Pub/Sub clients have not created both.
func isInNativeUse(catalog call.Catalog, t *model.Topic) bool {
	if catalog.CountDeadLetterSources(t.Name) == 0 {
		return false
	}
	isNativeTopic := t.Labels.Get(model.PubSubTopicLabel) == ""
	return isNativeTopic || slices.ContainsFunc(catalog.Subscriptions(), func(s *model.Subscription) bool {
		return s.Settings.DeadLetterTopic == t.Name && !s.IsFromPubSub()
	})
}

// deletionCheck asks a topic's partitions in turn for work that a deletion would lose.
type deletionCheck struct {
	h     RequestHost
	topic *model.Topic
	then  func()

	waiting   uint64
	isSending bool
}

func (d *deletionCheck) countFrom(p int) {
	if p == len(d.topic.Partitions) {
		d.finish()
		return
	}
	d.h.Call(d.topic.Partitions[p], &call.ListOpen{Retained: true}, func(resp call.Response) {
		open := resp.(*call.OpenOffsets)
		d.waiting += open.Count
		d.isSending = d.isSending || open.Sending
		d.countFrom(p + 1)
	})
}

func (d *deletionCheck) finish() {
	switch {
	case d.waiting > 0:
		d.h.Reply(nil, model.Errorf(model.FailedPrecondition,
			"topic %q has waiting dead letters (%d); redrive or dismiss them first, or pass force", d.topic.Name, d.waiting))
	case d.isSending:
		d.h.Reply(nil, model.Errorf(model.FailedPrecondition,
			"a redrive of topic %q is not finished; wait until its target accepts messages, or pass force", d.topic.Name))
	default:
		d.then()
	}
}
