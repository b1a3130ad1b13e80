package meta

import (
	"cmp"
	"slices"
	"unicode/utf8"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/settings"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// maxAllLabelBytes bounds the labels and aliases of the whole catalog.
const maxAllLabelBytes = 16 << 20

// SubscriptionByAlias is read by model.SubscriptionByAlias.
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
		!creates && (r.Alias != "" || r.Exclusive),
		creates && len(r.RemoveLabels) > 0:
		return model.Invalid("options", "include one that cannot be used with %T", r.Request)
	case len(r.Alias) > model.MaxAliasBytes || !utf8.ValidString(r.Alias):
		return model.Invalid("alias", "must be text of at most %d bytes", model.MaxAliasBytes)
	}
	var removed model.Labels
	for _, key := range r.RemoveLabels {
		removed = append(removed, model.Label{Key: key})
	}
	return cmp.Or(validate(r.Request), r.Labels.Validate("labels"), removed.Validate("remove_labels"),
		settings.CheckRetention("retention_time", r.Retention))
}

func (s *state) applyWithOptions(r *call.WithOptions) *model.Error {
	switch inner := r.Request.(type) {
	case *call.CreateTopic:
		if t, ok := s.Topic(inner.Name); ok {
			return cmp.Or(checkExisting(r, "topic", t.Name, t.Token, t.Labels), sameTopic(t, inner),
				sameCleanup(t, r.Cleanup))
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

func (s *state) defineTopic(name string, r *call.WithOptions) *model.Error {
	old, exists := s.Topic(name)
	before := cmp.Or(old, &model.Topic{})
	cleanup, err := before.Cleanup.Patch(r.Cleanup)
	if err == nil && exists && r.Cleanup != (model.Cleanup{}) {
		err = old.CheckAttached()
	}
	if err = cmp.Or(err, s.checkChunkRoom(old, cleanup, r.Request)); err != nil {
		return err
	}
	labels, err := s.applyInner(r, before.Labels)
	if err != nil {
		return err
	}
	t := *s.index.topic[name]
	t.Labels, t.Cleanup = labels, cleanup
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
	labels, err := s.applyInner(r, old)
	if err != nil {
		return err
	}
	d := *s.index.subscription[ref]
	d.Labels = labels
	update(&d.Token, r.Token)
	update(&d.Alias, r.Alias)
	update(&d.Retention, r.Retention)
	s.putSubscription(&d)
	s.followSubscriptions(d.Topic)
	return nil
}

// applyInner applies the wrapped request if the resulting labels fit the limits, and returns them.
func (s *state) applyInner(r *call.WithOptions, old model.Labels) (model.Labels, *model.Error) {
	labels := old.Patch(r.Labels, r.RemoveLabels)
	if err := labels.Validate("labels"); err != nil {
		return nil, err
	}
	if more := labelBytes(labels) - labelBytes(old) + len(r.Alias); more > 0 && s.labelBytes()+more > maxAllLabelBytes {
		return nil, model.Errorf(model.ResourceExhausted,
			"the cluster has reached its limit of %d bytes of labels and aliases; remove some", maxAllLabelBytes)
	}
	_, err := s.apply(r.Request)
	return labels, err
}

func labelBytes(labels model.Labels) (n int) {
	const overheadBytes = 32 // two string headers
	for _, l := range labels {
		n += len(l.Key) + len(l.Value) + overheadBytes
	}
	return n
}

func (s *state) labelBytes() (n int) {
	for _, t := range s.topics {
		n += labelBytes(t.Labels)
	}
	for _, d := range s.subscriptions {
		n += labelBytes(d.Labels) + len(d.Alias)
	}
	return n
}

// codeOptions encodes or decodes the version 2 fields of topics and subscriptions.
func (s *state) codeOptions(c *wire.Codec) {
	for _, t := range s.topics {
		call.CodeLabels(c, &t.Labels)
		wire.Uint(c, &t.Token)
		c.Duration(&t.SubscriptionRetention)
		c.Bool(&t.Detached)
		if t.IsStaging() { // from cluster version 3 on
			wire.Slice(c, &t.RestoredEnds, wire.Uint[model.Offset])
		}
	}
	for _, d := range s.subscriptions {
		call.CodeLabels(c, &d.Labels)
		wire.Uint(c, &d.Token)
		wire.String(c, &d.Alias)
		c.Duration(&d.Retention)
		wire.String(c, &d.DetachedTopic)
	}
}
