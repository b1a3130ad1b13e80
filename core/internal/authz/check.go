package authz

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Check returns an error unless the caller's credential is valid and its rules allow the call.
// The catalog may be nil for a builtin caller.
func Check(catalog model.Catalog, caller auth.Caller, c call.Client, now model.Wall) *model.Error {
	policy := auth.PolicyOf(catalog)
	if err := policy.Verify(caller, now); err != nil || caller.Builtin == auth.Admin {
		return err
	}
	return checker{catalog, caller.Principal, policy.RulesOf(caller)}.call(c)
}

type checker struct {
	catalog   model.Catalog
	principal string
	rules     auth.Rules
}

// call is the table of required permissions. A call that is not listed needs Admin.
func (k checker) call(c call.Client) *model.Error {
	switch c := c.(type) {
	case *call.Publish:
		return k.publish(c.Topic, c.Producer)
	case *call.PublishBatch:
		if v, err := batch.ParseHeader(c.Batch); err == nil {
			return k.publish(c.Topic, v.Producer())
		}
		return k.publish(c.Topic, 0) // the gateway rejects the batch
	case *call.Schedule:
		return k.publish(c.Topic, c.Producer)
	case *call.CancelScheduled:
		return k.need(auth.Publish, c.Topic)
	case *call.ListScheduled:
		return k.need(auth.Consume, c.Topic)
	case *call.Redrive: // the gateway also checks each target topic
		return k.need(auth.Consume, c.Topic+"/"+call.RedriveSubscription)
	case *call.GetRedrive:
		return k.describe(k.rules.ShowTopic(c.Topic), c.Topic)
	case *call.OpenProducerCall:
		return k.openProducer(c)
	case *call.Fetch:
		return k.need(auth.Consume, c.Topic)
	case *call.Pull:
		return k.need(auth.Consume, c.Subscription)
	case *call.Ack:
		return k.need(auth.Consume, c.Subscription)
	case *call.Nack:
		return k.need(auth.Consume, c.Subscription)
	case *call.ExtendLease:
		return k.need(auth.Consume, c.Subscription)
	case *call.LeaveSubscription:
		return k.need(auth.Consume, c.Subscription)
	case *call.Seek:
		return k.need(auth.Manage, c.Subscription)
	case *call.Snapshot:
		return k.need(auth.Manage, c.Subscription)
	case *call.CreateSubscriptionCall:
		return k.createSubscription(c)
	case *call.Lookup:
		return k.lookup(c)
	case *call.Admin:
		return k.change(c.Request)
	case *call.GetTopic:
		return k.describe(k.rules.ShowTopic(c.Name), c.Name)
	case *call.GetSubscription:
		return k.describe(k.rules.ShowSubscription(c.Subscription), c.Subscription)
	case *call.ListSnapshots:
		return k.describe(k.rules.ShowSubscription(c.Subscription), c.Subscription)
	case *call.ListSubscriptions:
		return k.describe(c.Topic == "" || k.rules.ShowTopic(c.Topic), c.Topic)
	case *call.DeleteRecords:
		return k.need(auth.Manage, c.Topic)
	case *call.LocatePartitions:
		return k.locate(c)
	case call.GroupCall:
		return k.group(c)
	case *call.ListTopics, *call.GetRouting, *call.ListGroups:
		return nil // see FilterResult
	case *call.GetCluster, *call.GetRebalance:
		return k.needCluster(auth.Monitor)
	case *call.CheckAccess:
		if c.Permission == 0 {
			return nil
		}
		return k.needCluster(c.Permission)
	}
	return k.needCluster(auth.Admin)
}

func (k checker) change(req call.Request) *model.Error {
	switch r := req.(type) {
	case *call.CreateTopic:
		return k.need(auth.Manage, r.Name)
	case *call.UpdateTopic:
		return k.need(auth.Manage, r.Name)
	case *call.ResizeTopic:
		return k.need(auth.Manage, r.Name)
	case *call.DeleteTopic:
		return k.need(auth.Manage, r.Name)
	case *call.DetachTopic:
		return k.need(auth.Manage, r.Name)
	case *call.WithOptions:
		return k.withOptions(r)
	case *call.DeleteSubscription:
		return k.need(auth.Manage, r.Subscription)
	case *call.UpdateSubscription:
		target := r.Settings.DeadLetterTopic
		// A new filter or attempt limit changes what reaches the existing dead-letter topic.
		reroutes := r.Settings.Filter != "" || r.Settings.MaxAttempts != 0
		if k.catalog != nil && reroutes && r.Settings.MaxAttempts != model.Unlimited {
			if s, ok := k.catalog.Subscription(r.Subscription); ok {
				target = cmp.Or(target, s.Settings.DeadLetterTopic)
			}
		}
		return cmp.Or(k.defineSubscription(r.Subscription, target), k.push(r.Subscription, r.Settings))
	}
	return k.needCluster(auth.Admin)
}

// defineSubscription allows a dead-letter topic only to a caller that could copy the messages itself.
func (k checker) defineSubscription(ref, deadLetterTopic string) *model.Error {
	if err := k.need(auth.Manage, ref); err != nil || deadLetterTopic == "" {
		return err
	}
	err := cmp.Or(k.need(auth.Consume, ref), k.need(auth.Publish, deadLetterTopic))
	if err != nil {
		err.Message += ", which dead-lettering requires"
	}
	return err
}

func (k checker) openProducer(c *call.OpenProducerCall) *model.Error {
	if c.Fence {
		return k.need(auth.Publish, c.Topic)
	}
	if slices.ContainsFunc(k.rules, func(r auth.Rule) bool { return r.Permission == auth.Publish }) {
		return nil
	}
	return k.needCluster(auth.Publish)
}

func (k checker) locate(c *call.LocatePartitions) (err *model.Error) {
	for i := 0; i < len(c.Positions) && err == nil; i++ {
		if topic := c.Positions[i].Topic; c.Poll {
			err = k.need(auth.Consume, topic)
		} else {
			err = k.describe(k.rules.ShowTopic(topic), topic)
		}
	}
	return err
}

type producerCatalog interface {
	ProducerName(id model.ProducerID) (name, owner string, issued bool)
}

// publish also checks the producer id. A batch under another principal's id would make that
// principal's next messages look like duplicates.
func (k checker) publish(topic string, id model.ProducerID) *model.Error {
	if err := k.need(auth.Publish, topic); err != nil || id == 0 {
		return err
	}
	if catalog, ok := k.catalog.(producerCatalog); ok {
		name, owner, issued := catalog.ProducerName(id)
		// Producers from before authentication keep working. The coordinators' have no owner either.
		if owner == k.principal || issued && owner == "" && !strings.HasPrefix(name, "dead-letters.") {
			return nil
		}
	}
	return model.Errorf(model.PermissionDenied, "producer %d was not opened by principal %q", id, k.principal)
}

func (k checker) need(p auth.Permission, resource string) *model.Error {
	if k.rules.Allow(p, resource) {
		return nil
	}
	return k.lacks(p, resource)
}

func (k checker) lacks(p auth.Permission, resource string) *model.Error {
	return model.Errorf(model.PermissionDenied, "principal %q lacks the %s permission on %.260q", k.principal, p, resource)
}

func (k checker) needCluster(p auth.Permission) *model.Error {
	if k.rules.Allow(p, "") {
		return nil
	}
	return model.Errorf(model.PermissionDenied, "principal %q lacks the %s permission", k.principal, p)
}

func (k checker) describe(allowed bool, resource string) *model.Error {
	if allowed {
		return nil
	}
	return model.Errorf(model.PermissionDenied, "principal %q has no permission on %.260q", k.principal, resource)
}
