package meta

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file has the snapshot layouts of cluster versions 1 to 3, for the data and the backups that they stored.

// codeRecordsBeforeTags has the frozen layouts, in which each cluster version adds passes over the records.
func (s *state) codeRecordsBeforeTags(c *wire.Codec) {
	wire.Slice(c, &s.topics, pointed(codeTopic))
	wire.Slice(c, &s.subscriptions, pointed(codeSubscription))
	if s.clusterVersion >= compat.V2 {
		s.codeOptions(c)
	}
	if s.clusterVersion >= compat.V3 {
		s.codePush(c)
		s.codeBrokers(c)
		s.codeCleanup(c)
	}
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

// codePush encodes or decodes the version 3 fields of subscriptions.
func (s *state) codePush(c *wire.Codec) {
	for _, d := range s.subscriptions {
		set := d.Settings.Push.URL != ""
		if c.Bool(&set); set {
			call.CodePush(c, &d.Settings.Push)
		}
	}
}

func (s *state) codeCleanup(c *wire.Codec) {
	for _, t := range s.topics {
		call.CodeCleanup(c, &t.Cleanup)
	}
}
