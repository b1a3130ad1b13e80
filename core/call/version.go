package call

import (
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// UpgradeCluster raises the cluster version to the highest that the nodes support. It is
// refused unless all nodes are reachable and support that version.
type UpgradeCluster struct {
	DryRun bool // run the checks and change nothing
}

func (c *UpgradeCluster) client() *row { return rowOf(c) }

// UpgradeClusterResult is the response to UpgradeCluster. From equals To if there was nothing to do.
type UpgradeClusterResult struct{ From, To compat.Version }

// SetClusterVersion is the metadata command that finalizes an upgrade. It never lowers the version.
type SetClusterVersion struct{ Version compat.Version }

// Kind implements Request.
func (m *SetClusterVersion) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *SetClusterVersion) Code(c *wire.Codec) { wire.Uint(c, &m.Version) }

// maxRetentionV1 is the longest retention that cluster version 1 accepts.
const maxRetentionV1 = 30 * 24 * time.Hour

// FeatureOf returns the newest feature that a metadata request uses. The gateway checks it
// before it sends the request, and the metadata group checks it again in Apply.
func FeatureOf(req Request) compat.Feature {
	ofValues, ofType := featureOfValues(req), PropertiesOf(req).Feature()
	if ofValues.Since >= ofType.Since {
		return ofValues
	}
	return ofType
}

// featureOfValues lists the values that are newer than the field that holds them.
func featureOfValues(req Request) compat.Feature {
	if r, ok := req.(*ChangePolicy); ok {
		switch {
		case r.Rule.Permission.IsKafka():
			return compat.Feature{Name: "a Kafka ACL", Since: compat.V6}
		case strings.HasPrefix(r.Rule.Principal, auth.OIDCGroupPrefix):
			return compat.Feature{Name: "a rule for an OIDC group", Since: compat.V6}
		}
	}
	if r, ok := Unwrap(req).(*CreateSubscription); ok && r.Start.Kind == model.StartEventTime {
		return compat.Feature{Name: "creating a subscription at an event time", Since: compat.V4}
	}
	if PushOf(req) != (model.Push{}) {
		return compat.Feature{Name: "push delivery", Since: compat.V3}
	}
	if name := topicNamedBy(req); model.ValidateName("", name) != nil && model.ValidateTopicName("", name) == nil {
		return compat.Feature{Name: "a topic name with capital letters or more than 128 characters", Since: compat.V3}
	}
	switch r := req.(type) {
	case *ChangePolicy:
		if strings.HasPrefix(r.Rule.Resource, auth.GroupPrefix) {
			return ConsumerGroups()
		}
	case *WithOptions:
		// Older replicas would reject the inner request as invalid, so it must not be sent to them.
		if inner := featureOfValues(r.Request); inner.Since >= compat.V4 {
			return inner
		}
		if r.Cleanup != (model.Cleanup{}) {
			return compat.Feature{Name: "compaction", Since: compat.V3}
		}
	case *CreateTopic:
		return topicFeature(r.Settings)
	case *UpdateTopic:
		return topicFeature(r.Settings)
	}
	return compat.Feature{}
}

// topicNamedBy returns a topic name that a request can store although the topic does not exist yet.
func topicNamedBy(req Request) string {
	switch r := Unwrap(req).(type) {
	case *CreateTopic:
		return r.Name
	case *CreateSubscription:
		return r.Settings.DeadLetterTopic
	case *UpdateSubscription:
		return r.Settings.DeadLetterTopic
	case *ChangePolicy:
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
