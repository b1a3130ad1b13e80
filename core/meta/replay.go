package meta

import (
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file has the rules that replay the logs of cluster versions 1 to 7. Apply follows the version in its own
// state, and a new command is always applied at compat.Floor or above.

// colocatesHiddenTopics: a hidden topic is placed with its owner.
func (s *state) colocatesHiddenTopics() bool { return s.clusterVersion >= compat.V4 }

// limitsSubscriptionBytes: maxAllSubscriptionBytes applies.
func (s *state) limitsSubscriptionBytes() bool { return s.clusterVersion >= compat.V5 }

// recordsKafkaLeaders: a partition has a Kafka leader and its epoch.
func (s *state) recordsKafkaLeaders() bool { return s.clusterVersion >= compat.V5 }

// recordsAccessChanges: the state and its backup say when the policy and each push setting last changed.
func (s *state) recordsAccessChanges() bool { return s.clusterVersion >= compat.V6 }

// removesExpiredTokens: a new token removes those that expired long ago.
func (s *state) removesExpiredTokens() bool { return s.clusterVersion >= compat.V7 }

// recordsUseOfNames: producer names are forgotten by their last use, instead of by forgetProducers.
func (s *state) recordsUseOfNames() bool { return s.clusterVersion >= compat.V7 }

// recordsRuleSources: the policy says where each rule comes from.
func (s *state) recordsRuleSources() bool { return s.clusterVersion >= compat.V8 }

// expiresGroupSubscriptions: a subscription that a share group has created expires when it is unused.
func (s *state) expiresGroupSubscriptions() bool { return s.clusterVersion == compat.V7 }

// convertGroupExpiry returns the settings of a subscription that passes from one cluster version to another.
// Only version 7 gives an expiry to a subscription that a share group has created.
func convertGroupExpiry(set model.SubscriptionSettings, from, to compat.Version) model.SubscriptionSettings {
	switch {
	case from < compat.V7 && to == compat.V7:
		return withGroupExpiry(set)
	case from == compat.V7 && to > compat.V7 && hasGroupExpiry(set):
		set.ExpireWhenUnusedIn = 0
	}
	return set
}

// convertGroupExpiries precedes an upgrade. Its changes also call off an expiry that is under way.
func (s *state) convertGroupExpiries(next compat.Version) {
	for _, old := range s.Subscriptions() {
		d := *old
		d.Settings = convertGroupExpiry(d.Settings, s.clusterVersion, next)
		if d.Settings != old.Settings {
			s.change(d)
		}
	}
}

func withGroupExpiry(set model.SubscriptionSettings) model.SubscriptionSettings {
	if set.Automatic == model.On && set.ExpireWhenUnusedIn == 0 {
		set.ExpireWhenUnusedIn = model.GroupRetention
	}
	return set
}

func hasGroupExpiry(set model.SubscriptionSettings) bool {
	return set.Automatic == model.On && set.ExpireWhenUnusedIn == model.GroupRetention
}

// endsGroupExpiry reports whether an update declares a group's subscription, and so takes back withGroupExpiry.
func (s *state) endsGroupExpiry(old, asked model.SubscriptionSettings) bool {
	isName := func(name string) bool { return name != "" && name != model.NoName }
	isDeclared := isName(asked.DeclaredGroup) || isName(asked.PubSubName)
	return s.clusterVersion <= compat.V7 && isDeclared && hasGroupExpiry(old) && asked.ExpireWhenUnusedIn == 0
}

// forgetProducers is the rule before cluster version 7. It forgets so many of the names, the oldest first: of those
// that were opened but once, and then of the others.
func (s *state) forgetProducers(left int) {
	list := slices.AppendSeq(make([]producer, 0, s.producers.entries), s.producers.all())
	for _, all := range []bool{false, true} {
		for i := 0; i < len(list) && left > 0; i++ {
			if p := &list[i]; p.name != "" && (all || p.epoch == 1) {
				s.names.forgotten[kindOfName(p.name)]++
				*p = producer{epoch: 1, id: p.id}
				left--
			}
		}
	}
	s.producers = producerList{}
	for i, p := range list {
		runContinues := i+1 < len(list) && list[i+1].name == ""
		switch {
		case p.name != "":
			s.producers.push(p)
		case !runContinues:
			s.producers.skip(p.id - s.lastProducer())
		}
	}
}

// maxRetentionV1 is the longest retention that cluster version 1 accepts.
const maxRetentionV1 = 30 * 24 * time.Hour

// featureOf returns the newest feature that a request uses. Old logs hold commands that their cluster version
// refused, and Apply must refuse them again.
func featureOf(req call.Request) compat.Feature {
	ofValues, ofType := featureOfValues(req), call.PropertiesOf(req).Feature()
	if ofValues.Since >= ofType.Since {
		return ofValues
	}
	return ofType
}

// featureOfValues lists the values that are newer than the field that holds them.
func featureOfValues(req call.Request) compat.Feature {
	if r, ok := req.(*call.ChangePolicy); ok {
		switch {
		case r.Rule.Permission.IsKafka():
			return compat.Feature{Name: "a Kafka ACL", Since: compat.V6}
		case strings.HasPrefix(r.Rule.Principal, auth.OIDCGroupPrefix):
			return compat.Feature{Name: "a rule for an OIDC group", Since: compat.V6}
		}
	}
	if r, ok := call.Unwrap(req).(*call.CreateSubscription); ok && r.Start.Kind == model.StartEventTime {
		return compat.Feature{Name: "creating a subscription at an event time", Since: compat.V4}
	}
	if call.PushOf(req) != (model.Push{}) {
		return compat.Feature{Name: "push delivery", Since: compat.V3}
	}
	if name := topicNamedBy(req); model.ValidateName("", name) != nil && model.ValidateTopicName("", name) == nil {
		return compat.Feature{Name: "a topic name with capital letters or more than 128 characters", Since: compat.V3}
	}
	switch r := req.(type) {
	case *call.ChangePolicy:
		if strings.HasPrefix(r.Rule.Resource, auth.GroupPrefix) {
			return call.PropertiesOf(&call.JoinGroup{}).Feature()
		}
	case *call.WithOptions:
		// Older replicas would reject the inner request as invalid, so it must not be sent to them.
		if inner := featureOfValues(r.Request); inner.Since >= compat.V4 {
			return inner
		}
		if r.Cleanup != (model.Cleanup{}) {
			return compat.Feature{Name: "compaction", Since: compat.V3}
		}
	case *call.CreateTopic:
		return topicFeature(r.Settings)
	case *call.UpdateTopic:
		return topicFeature(r.Settings)
	}
	return compat.Feature{}
}

// topicNamedBy returns a topic name that a request can store although the topic does not exist yet.
func topicNamedBy(req call.Request) string {
	switch r := call.Unwrap(req).(type) {
	case *call.CreateTopic:
		return r.Name
	case *call.CreateSubscription:
		return r.Settings.DeadLetterTopic
	case *call.UpdateSubscription:
		return r.Settings.DeadLetterTopic
	case *call.ChangePolicy:
		name, _, _ := strings.Cut(strings.TrimSuffix(r.Rule.Resource, "*"), "/")
		return name
	}
	return ""
}

func topicFeature(s model.TopicSettings) compat.Feature {
	if s.LocalRetentionTime == model.NoLocalRetention {
		return compat.Feature{Name: "removing the local retention", Since: compat.V4}
	}
	if max(s.RetentionTime, s.LocalRetentionTime) > maxRetentionV1 {
		return compat.Feature{Name: "retention longer than 30 days", Since: compat.V2}
	}
	if s.MaxMessageBytes > model.MaxMessageBytes && s.MaxMessageBytes <= model.MaxLargeMessageBytes {
		return compat.Feature{Name: "a message size above 1 MiB", Since: compat.V2}
	}
	return compat.Feature{}
}
