package authz

import (
	"cmp"
	"strings"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Check returns an error unless the caller's credential is valid and its rules allow the call.
// The catalog may be nil for a builtin caller.
func Check(catalog call.Catalog, caller auth.Caller, c call.Client, now model.Wall) *model.Error {
	policy := call.PolicyOf(catalog)
	if err := policy.Verify(caller, now); err != nil || caller.Builtin == auth.Admin {
		return err
	}
	if err := policy.CheckSuspension(caller); err != nil {
		return err
	}
	k := checker{catalog: catalog, caller: caller, principal: caller.Principal, rules: policy.RulesOf(caller),
		isKafka: caller.Kafka != auth.KafkaNeeds{}}
	err := k.call(c)
	if err != nil {
		err.Message += groupsHint(caller)
	}
	return err
}

// groupsHint explains a denial for a token whose groups may not be what its user expects.
func groupsHint(caller auth.Caller) string {
	if caller.GroupsOmitted {
		return "; its token has no groups, because the issuer omits them if there are too many"
	}
	if groups := caller.Groups.Principals(); len(groups) == 1 && strings.Contains(groups[0], ",") {
		return "; its token has one group, with a comma; if that is a list, run the nodes with --oidc-groups-separator ,"
	}
	return ""
}

type checker struct {
	catalog   call.Catalog
	caller    auth.Caller
	principal string
	rules     auth.Rules
	isKafka   bool // the call comes from the Kafka listener
}

// call checks a call as its row in the table of calls says.
func (k checker) call(c call.Client) *model.Error {
	switch a := call.PropertiesOf(c).Access(); a.Rule {
	case call.OnCluster:
		if k.administersACLs(c) {
			return nil
		}
		return k.needCluster(a.Permission)
	case call.OnResource:
		if k.allowsThroughGroup(c, a.Resource) {
			return nil
		}
		return k.need(a.Permission, a.Resource)
	case call.SeesTopic:
		return k.describe(k.rules.ShowTopic(a.Resource), a.Resource)
	case call.SeesSubscription:
		return k.describe(k.rules.ShowSubscription(a.Resource) || k.allowsThroughGroup(c, a.Resource), a.Resource)
	case call.FilteredResult:
		return nil // see FilterResult
	case call.CustomCheck:
		return k.custom(c)
	case call.NodesOnly: // the gateway refuses it, also to an admin
	}
	return k.needCluster(auth.Admin)
}

// custom checks the calls whose permission depends on more than one field, or on the catalog.
func (k checker) custom(c any) *model.Error {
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
	case *call.OpenProducerCall:
		return k.openProducer(c)
	case *call.CreateSubscriptionCall:
		return k.createSubscription(c)
	case *call.SkipMessage:
		return k.skip(c)
	case *call.Lookup:
		return k.lookup(c)
	case *call.ListSubscriptions:
		return k.describe(c.Topic == "" || k.rules.ShowTopic(c.Topic), c.Topic)
	case *call.LocatePartitions:
		return k.locate(c)
	case call.GroupCall:
		return k.group(c)
	case *call.BindShareGroup:
		return k.bindShareGroup(c)
	case *call.GetGroupConfig:
		return k.getGroupConfig(c)
	case *call.ConfigureGroup:
		return k.configureGroup(c)
	case *call.UnbindShareGroup:
		return k.unbindShareGroup(c)
	case *call.CheckAccess:
		return k.checkAccess(c)
	case *call.Admin:
		return k.custom(c.Request)
	case *call.WithOptions:
		return k.withOptions(c)
	case *call.UpdateSubscription:
		return k.updateSubscription(c)
	}
	return model.Errorf(model.Internal, "no permission check is defined for %T", c)
}

func (k checker) checkAccess(c *call.CheckAccess) *model.Error {
	switch {
	case c.Permission == 0:
		return nil
	case c.Permission.IsKafka():
		return k.needOperation(c.Permission)
	case c.Group != "":
		return k.needGroup(c.Permission, c.Group)
	case c.Resource == "":
		return k.needCluster(c.Permission)
	}
	return k.need(c.Permission, c.Resource)
}

func (k checker) updateSubscription(r *call.UpdateSubscription) *model.Error {
	ref := r.Subscription
	return cmp.Or(k.need(auth.Manage, ref), k.deadLetter(ref, k.reroutedTopic(ref, r.Settings)), k.push(ref, r.Settings),
		k.declareGroup(r.Settings))
}

func (k checker) openProducer(c *call.OpenProducerCall) *model.Error {
	if c.Fence {
		return k.need(auth.Publish, c.Topic)
	}
	if k.rules.AllowAny(auth.Publish) {
		return nil
	}
	return k.needCluster(auth.Publish)
}

func (k checker) locate(c *call.LocatePartitions) (err *model.Error) {
	for i := 0; i < len(c.Positions) && err == nil; i++ {
		switch topic := c.Positions[i].Topic; {
		case i > 0 && topic == c.Positions[i-1].Topic: // it was just checked
		case c.Poll:
			err = k.need(auth.Consume, topic)
		default:
			err = k.describe(k.rules.ShowTopic(topic), topic)
		}
	}
	return err
}

// publish also checks the producer id. A batch under another principal's id would make that
// principal's next messages look like duplicates.
func (k checker) publish(topic string, id model.ProducerID) *model.Error {
	if err := k.need(auth.Publish, topic); err != nil || id == 0 {
		return err
	}
	if k.catalog != nil {
		name, owner, issued := k.catalog.ProducerName(id)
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
