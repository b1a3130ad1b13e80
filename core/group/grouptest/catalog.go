package grouptest

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// Catalog is a map of the cluster that tests fill by hand.
type Catalog struct {
	EmptyCatalog

	V      uint64 // raised by every Put and Delete
	topics map[string]*model.Topic
	subs   map[string]*model.Subscription
	groups map[model.GroupID]*model.Group
	nodes  map[model.NodeID]*model.Node

	Cluster compat.Version // 0: compat.Floor
}

// ClusterVersion implements model.Catalog.
func (c *Catalog) ClusterVersion() compat.Version { return cmp.Or(c.Cluster, compat.Floor) }

var _ call.Catalog = (*Catalog)(nil)

// NewCatalog makes an empty one.
func NewCatalog() *Catalog {
	return &Catalog{V: 1, topics: map[string]*model.Topic{}, subs: map[string]*model.Subscription{},
		groups: map[model.GroupID]*model.Group{}, nodes: map[model.NodeID]*model.Node{}}
}

// PutTopic adds or replaces a topic.
func (c *Catalog) PutTopic(t *model.Topic) { c.V++; c.topics[t.Name] = t }

// DeleteTopic removes a topic.
func (c *Catalog) DeleteTopic(name string) { c.V++; delete(c.topics, name) }

// PutSubscription adds or replaces a subscription.
func (c *Catalog) PutSubscription(s *model.Subscription) { c.V++; c.subs[s.Ref()] = s }

// DeleteSubscription removes a subscription.
func (c *Catalog) DeleteSubscription(ref string) { c.V++; delete(c.subs, ref) }

// Version implements model.Catalog.
func (c *Catalog) Version() uint64 { return c.V }

// Topic implements model.Catalog.
func (c *Catalog) Topic(name string) (*model.Topic, bool) { t, ok := c.topics[name]; return t, ok }

// TopicByID implements model.Catalog.
func (c *Catalog) TopicByID(id model.TopicID) (*model.Topic, bool) {
	for _, t := range c.topics { // order: IDs are unique, and sorting would allocate in benchmarks
		if t.ID == id {
			return t, true
		}
	}
	return nil, false
}

// Subscription implements model.Catalog.
func (c *Catalog) Subscription(ref string) (*model.Subscription, bool) {
	s, ok := c.subs[ref]
	return s, ok
}

// SubscriptionByID implements model.Catalog.
func (c *Catalog) SubscriptionByID(id model.SubscriptionID) (*model.Subscription, bool) {
	for _, s := range c.Subscriptions() {
		if s.ID == id {
			return s, true
		}
	}
	return nil, false
}

// Producer implements model.Catalog: every id was opened, and has every epoch.
func (c *Catalog) Producer(model.ProducerID) (model.Epoch, bool) { return math.MaxUint64, true }

// Group implements model.Catalog.
func (c *Catalog) Group(id model.GroupID) (*model.Group, bool) { g, ok := c.groups[id]; return g, ok }

// Topics implements model.Catalog.
func (c *Catalog) Topics() []*model.Topic { return inOrder(c.topics) }

// Subscriptions implements model.Catalog.
func (c *Catalog) Subscriptions() []*model.Subscription { return inOrder(c.subs) }

// Groups implements model.Catalog.
func (c *Catalog) Groups() []*model.Group { return inOrder(c.groups) }

// Nodes implements model.Catalog.
func (c *Catalog) Nodes() []*model.Node { return inOrder(c.nodes) }

// GroupCount implements model.Catalog.
func (c *Catalog) GroupCount() int { return len(c.groups) }

// DefinitionsVersion implements model.Catalog.
func (c *Catalog) DefinitionsVersion() uint64 { return c.V }

// SubscriptionsOf implements model.Catalog.
func (c *Catalog) SubscriptionsOf(t *model.Topic) []*model.Subscription {
	return slices.DeleteFunc(c.Subscriptions(), func(s *model.Subscription) bool { return s.Topic != t.ID })
}

// CountDeadLetterSources implements model.Catalog.
func (c *Catalog) CountDeadLetterSources(topic string) int {
	isOther := func(s *model.Subscription) bool { return s.Settings.DeadLetterTopic != topic }
	return len(slices.DeleteFunc(c.Subscriptions(), isOther))
}

func inOrder[K ~string | ~uint64, V any](m map[K]V) []V {
	var out []V
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[k])
	}
	return out
}
