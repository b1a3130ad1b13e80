package engine

import (
	"cmp"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxChangeLines limits the lines per kind of object and sample.
const maxChangeLines = 20

// CatalogCopy is an immutable copy of the metadata whose changes are logged.
type CatalogCopy struct {
	version       uint64
	nodes         map[objectKey]nodeState
	topics        map[objectKey]topicState
	subscriptions map[objectKey]model.SubscriptionSettings
}

// objectKey includes the ID to distinguish a recreated object from an updated one.
type objectKey struct {
	name string
	id   uint64
}

type nodeState struct {
	model.Node
	MetadataVoter bool
}

type topicState struct {
	model.TopicSettings
	model.Cleanup
	Partitions int
}

// CopyCatalog copies c, or returns previous if that is still current. Both can be nil.
func CopyCatalog(c call.Catalog, previous *CatalogCopy) *CatalogCopy {
	if c == nil || previous != nil && previous.version >= c.DefinitionsVersion() {
		return previous
	}
	out := &CatalogCopy{c.DefinitionsVersion(), map[objectKey]nodeState{}, map[objectKey]topicState{},
		map[objectKey]model.SubscriptionSettings{}}
	meta, known := c.Group(model.MetaGroup)
	for _, n := range c.Nodes() {
		votes := func(r model.Replica) bool { return r.Node == n.ID && !r.Learner }
		out.nodes[objectKey{name: string(n.ID)}] = nodeState{*n, known && slices.ContainsFunc(meta.Replicas, votes)}
	}
	for _, t := range c.Topics() {
		settings := t.Settings
		settings.RetentionTime = max(settings.RetentionTime, t.SubscriptionRetention)
		out.topics[objectKey{t.Name, uint64(t.ID)}] = topicState{settings, t.Cleanup, len(t.Partitions)}
	}
	for _, s := range c.Subscriptions() {
		out.subscriptions[objectKey{s.Ref(), uint64(s.ID)}] = s.Settings
	}
	return out
}

// TopicSettings returns the settings in effect for a subscription's topic. c can be nil.
func (c *CatalogCopy) TopicSettings(s *model.Subscription) (model.TopicSettings, bool) {
	return c.SettingsOf(cmp.Or(s.DetachedTopic, s.TopicName), s.Topic)
}

// SettingsOf returns the settings in effect for a topic. c can be nil.
func (c *CatalogCopy) SettingsOf(topic string, id model.TopicID) (model.TopicSettings, bool) {
	if c == nil {
		return model.TopicSettings{}, false
	}
	t, ok := c.topics[objectKey{topic, uint64(id)}]
	if t.Policy == model.CleanupCompact {
		t.RetentionTime, t.RetentionBytes = model.RetentionForever, 0
	}
	return t.TopicSettings, ok
}

func logChanges(log *slog.Logger, before, after *CatalogCopy) {
	if before != after {
		logObjects(log, "node", "joined", "removed", before.nodes, after.nodes)
		logObjects(log, "topic", "created", "deleted", before.topics, after.topics)
		logObjects(log, "subscription", "created", "deleted", before.subscriptions, after.subscriptions)
	}
}

func logObjects[T comparable](log *slog.Logger, kind, added, removed string, before, after map[objectKey]T) {
	lines := 0
	write := func(verb string, attrs ...any) {
		if lines++; lines <= maxChangeLines {
			log.Info(kind+" "+verb, attrs...)
		}
	}
	for key := range before {
		if _, ok := after[key]; !ok {
			write(removed, "name", key.name)
		}
	}
	for key, value := range after {
		if old, ok := before[key]; !ok {
			write(added, "name", key.name)
		} else if old != value {
			write("updated", "name", key.name, "changes", changedFields(reflect.ValueOf(old), reflect.ValueOf(value)))
		}
	}
	if lines > maxChangeLines {
		log.Info("more "+kind+"s changed", "count", lines-maxChangeLines)
	}
}

// changedFields uses reflection so that it also covers settings that are added later.
func changedFields(before, after reflect.Value) string {
	text := func(v reflect.Value) string { return cmp.Or(fmt.Sprint(v), "(none)") }
	var changes []string
	for _, f := range reflect.VisibleFields(before.Type()) {
		if a, b := before.FieldByIndex(f.Index), after.FieldByIndex(f.Index); !f.Anonymous && !a.Equal(b) {
			changes = append(changes, fmt.Sprintf("%s: %s -> %s", f.Name, text(a), text(b)))
		}
	}
	return strings.Join(changes, ", ")
}
