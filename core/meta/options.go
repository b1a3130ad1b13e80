package meta

import (
	"cmp"
	"slices"
	"unicode/utf8"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxAllLabelBytes bounds the labels, aliases and Kafka configuration of the whole catalog.
const maxAllLabelBytes = 16 << 20

// SubscriptionByAlias implements model.Catalog.
func (s *state) SubscriptionByAlias(alias string) (*model.Subscription, bool) {
	d, ok := s.index.alias[alias]
	return d, ok
}

func validateOptions(r *call.WithOptions) *model.Error {
	var creates, subscription bool
	switch r.Request.(type) {
	case *call.CreateTopic:
		creates = true
	case *call.CreateSubscription:
		creates, subscription = true, true
	case *call.UpdateSubscription:
		subscription = true
	case *call.UpdateTopic:
	default:
		return model.Invalid("options", "cannot be used with %T", r.Request)
	}
	switch {
	case !subscription && (r.Alias != "" || r.Retention != 0),
		subscription && r.Cleanup != (model.Cleanup{}),
		subscription && len(r.KafkaConfig)+len(r.RemoveKafkaConfig) > 0,
		!creates && (r.Alias != "" || r.Exclusive),
		creates && len(r.RemoveLabels)+len(r.RemoveKafkaConfig) > 0:
		return model.Invalid("options", "include one that cannot be used with %T", r.Request)
	case r.Alias != "" && call.SettingsOf(r).PubSubName != "":
		return model.Invalid("alias", "cannot be used with pubsub_name")
	case len(r.Alias) > model.MaxAliasBytes || !utf8.ValidString(r.Alias):
		return model.Invalid("alias", "must be text of at most %d bytes", model.MaxAliasBytes)
	}
	return cmp.Or(validate(r.Request), r.Labels.Validate("labels"), validateKeys("remove_labels", r.RemoveLabels),
		r.KafkaConfig.Validate("kafka_config"), validateKeys("kafka_config", r.RemoveKafkaConfig),
		call.CheckRetention("retention_time", r.Retention))
}

func validateKeys(field string, keys []string) *model.Error {
	var labels model.Labels
	for _, key := range keys {
		labels = append(labels, model.Label{Key: key})
	}
	return labels.Validate(field)
}

func (s *state) applyWithOptions(r *call.WithOptions) *model.Error {
	switch inner := r.Request.(type) {
	case *call.CreateTopic:
		if t, ok := s.Topic(inner.Name); ok {
			return cmp.Or(checkExisting(r, "topic", t.Name, t.Token, t.Labels), sameTopic(t, inner),
				sameCleanup(t, r.Cleanup), sameKafkaConfig(t, r.KafkaConfig))
		}
		return s.defineTopic(inner.Name, r)
	case *call.UpdateTopic:
		return s.defineTopic(inner.Name, r)
	case *call.CreateSubscription:
		ref := inner.Topic + "/" + inner.Name
		if d, ok := s.SubscriptionByAlias(r.Alias); ok && d.Ref() != ref {
			return model.Errorf(model.AlreadyExists, "%q already exists", r.Alias)
		}
		d, ok := s.Subscription(ref)
		if !ok {
			return s.defineSubscription(ref, r)
		}
		var diff differences
		named(&diff, "alias", d.Alias, r.Alias)
		named(&diff, "retention_time", d.Retention, r.Retention)
		err := cmp.Or(checkExisting(r, "subscription", ref, d.Token, d.Labels), diff.err("subscription", ref))
		if err != nil {
			return err
		}
		return s.createSubscription(inner)
	}
	return s.defineSubscription(r.Request.(*call.UpdateSubscription).Subscription, r)
}

// checkExisting returns an error if a creation's options do not accept the existing definition.
func checkExisting(r *call.WithOptions, what, name string, token uint64, labels model.Labels) *model.Error {
	if r.Exclusive && token != r.Token {
		return model.Errorf(model.AlreadyExists, "%s %q already exists", what, name)
	}
	if !slices.Equal(labels, labels.Patch(r.Labels, nil)) {
		return model.Errorf(model.AlreadyExists, "%s %q exists with different labels", what, name)
	}
	return nil
}

func sameKafkaConfig(t *model.Topic, asked model.Labels) *model.Error {
	if !slices.Equal(t.KafkaConfig, t.KafkaConfig.Patch(asked, nil)) {
		return model.Errorf(model.AlreadyExists, "topic %q exists with a different Kafka configuration", t.Name)
	}
	return nil
}

func (s *state) defineTopic(name string, r *call.WithOptions) *model.Error {
	old, exists := s.Topic(name)
	before := cmp.Or(old, &model.Topic{})
	cleanup, err := before.Cleanup.Patch(r.Cleanup)
	if err == nil && exists && r.Cleanup != (model.Cleanup{}) {
		err = old.CheckAttached()
	}
	config := before.KafkaConfig.Patch(r.KafkaConfig, r.RemoveKafkaConfig)
	if err = cmp.Or(err, s.checkChunkRoom(old, cleanup, r.Request), config.Validate("kafka_config")); err != nil {
		return err
	}
	labels, err := s.applyInner(r, before.Labels, labelBytes(config)-labelBytes(before.KafkaConfig))
	if err != nil {
		return err
	}
	t := *s.index.topic[name]
	t.Labels, t.Cleanup, t.KafkaConfig = labels, cleanup, config
	update(&t.Token, r.Token)
	s.putTopic(&t)
	s.followChunks(&t)
	return nil
}

func (s *state) defineSubscription(ref string, r *call.WithOptions) *model.Error {
	var old model.Labels
	if d, ok := s.Subscription(ref); ok {
		old = d.Labels
	}
	labels, err := s.applyInner(r, old, len(r.Alias))
	if err != nil {
		return err
	}
	d := *s.index.subscription[ref]
	d.Labels = labels
	update(&d.Token, r.Token)
	update(&d.Alias, r.Alias)
	update(&d.Retention, r.Retention)
	s.putSubscription(&d)
	if r.Retention != 0 {
		s.followSubscriptions(d.Topic)
	}
	return nil
}

// applyInner applies the wrapped request if the resulting labels fit the limits, and returns them.
// otherBytes is what the other options add to the total that maxAllLabelBytes bounds.
func (s *state) applyInner(r *call.WithOptions, old model.Labels, otherBytes int) (model.Labels, *model.Error) {
	labels := old.Patch(r.Labels, r.RemoveLabels)
	if err := labels.Validate("labels"); err != nil {
		return nil, err
	}
	if err := s.checkLabelRoom(labelBytes(labels) - labelBytes(old) + otherBytes); err != nil {
		return nil, err
	}
	_, err := s.apply(r.Request)
	return labels, err
}

func (s *state) checkLabelRoom(moreBytes int) *model.Error {
	if moreBytes <= 0 || s.totals.labelBytes+moreBytes <= maxAllLabelBytes {
		return nil
	}
	return model.Errorf(model.ResourceExhausted,
		"the cluster has reached its limit of %d bytes of labels, aliases and Kafka configuration; remove some",
		maxAllLabelBytes)
}

func labelBytes(labels model.Labels) (n int) {
	const overheadBytes = 32 // two string headers
	for _, l := range labels {
		n += len(l.Key) + len(l.Value) + overheadBytes
	}
	return n
}
