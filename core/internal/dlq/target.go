package dlq

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// CheckTarget refuses a compacted topic as the new dead-letter topic of the subscription ref. The metadata group
// cannot do that, because its log may have such commands.
func CheckTarget(catalog call.Catalog, ref, target string) *model.Error {
	if s, exists := catalog.Subscription(ref); exists && s.Settings.DeadLetterTopic == target {
		return nil
	}
	return refuseCompacted(catalog, target)
}

// GuardTarget runs then, unless req changes the dead-letter topic of a subscription or share group to a compacted one.
func GuardTarget(h RequestHost, req call.Request, then func()) {
	var check func(call.Catalog) *model.Error
	switch r := call.Unwrap(req).(type) {
	case *call.UpdateSubscription:
		if target := r.Settings.DeadLetterTopic; target != "" {
			check = func(catalog call.Catalog) *model.Error { return CheckTarget(catalog, r.Subscription, target) }
		}
	case *call.ConfigureGroup:
		if target := r.Config.Share.DeadLetterTopic; r.SetsDeadLetterTopic && target != "" {
			check = func(catalog call.Catalog) *model.Error {
				if catalog.GroupConfig(r.Config.Name).Share.DeadLetterTopic == target {
					return nil
				}
				return refuseCompacted(catalog, target)
			}
		}
	}
	if check == nil {
		then()
		return
	}
	h.WithFreshCatalog(func(catalog call.Catalog) {
		if err := check(catalog); err != nil {
			h.Reply(nil, err)
			return
		}
		then()
	})
}

func refuseCompacted(catalog call.Catalog, target string) *model.Error {
	if t, exists := catalog.Topic(target); !exists || !t.Cleanup.Compacts() {
		return nil
	}
	return model.Invalid("dead_letter_topic",
		"%q is compacted, which would delete all but the last dead letter of each key; use another topic", target)
}
