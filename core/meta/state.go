package meta

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/backup"
	"github.com/tapedeck/tapedeck/core/model"
)

// state is what meta's group replicates, and the Catalog read from it. What the lists
// point to is replaced, never changed in place, and so is a list that was handed out.
type state struct {
	cluster      uint64
	version      uint64     // applied index
	clock        model.Wall // the greatest moment an entry carried
	coordinators uint32

	clusterVersion compat.Version // 0 counts as V1
	tiering        model.Tiering
	origin         backup.Origin
	reconciler     model.Reconciler
	policy         auth.Policy
	recovery       call.RecoveryState

	// The next id of each kind; ids below are taken or were.
	nextGroup        model.GroupID
	nextReplica      model.ReplicaID
	nextTopic        model.TopicID // also the next model.LeaderEpoch
	nextSubscription model.SubscriptionID
	nextChange       uint64
	deleted          uint64 // the version in which a topic or subscription was deleted last

	nodes         []*model.Node         // by name
	topics        []*model.Topic        // by name
	subscriptions []*model.Subscription // by reference
	groups        []*model.Group        // by id
	producers     producerList
	brokers       []model.Broker // by id
	lastBroker    int32
	groupConfigs  []*model.GroupConfig // by name

	// The rest is not replicated.
	index              indexes    `snapshot:"-"`
	totals             totals     `snapshot:"-"`
	names              nameLimits `snapshot:"-"`
	diff               Diff       `snapshot:"-"`
	definitionsVersion uint64     `snapshot:"-"`
	// shared marks the lists that a reader may hold. Their next change copies them.
	shared struct{ topics, subscriptions, groups bool } `snapshot:"-"`
}

// indexes find by key what the sorted lists hold; rebuilt at restore.
type indexes struct {
	topic            map[string]*model.Topic
	topicByID        map[model.TopicID]*model.Topic
	subscription     map[string]*model.Subscription
	subscriptionByID map[model.SubscriptionID]*model.Subscription
	alias            map[string]*model.Subscription
	group            map[model.GroupID]*model.Group
	formerName       map[model.TopicID]string // of a detached topic, which its subscriptions keep

	shareGroup      map[string][]*model.Subscription // by reference
	shareGroupNames []string                         // its keys, sorted
}

func found(f Founding) *state {
	s := &state{
		cluster:          f.Cluster,
		clusterVersion:   f.Version,
		coordinators:     f.Coordinators,
		nextGroup:        model.FirstPartitionGroup,
		nextReplica:      f.firstReplica(),
		nextTopic:        1,
		nextSubscription: 1,
		nextChange:       1,
	}
	for _, n := range f.Nodes {
		n.NodeState = model.NodeState{} // not part of an encoded founding
		s.nodes = append(s.nodes, &n)
	}
	for _, g := range f.Groups() {
		s.groups = append(s.groups, &g)
	}
	s.reindex()
	return s
}

func (s *state) reindex() {
	s.index = indexes{
		topic:            map[string]*model.Topic{},
		topicByID:        map[model.TopicID]*model.Topic{},
		subscription:     map[string]*model.Subscription{},
		subscriptionByID: map[model.SubscriptionID]*model.Subscription{},
		alias:            map[string]*model.Subscription{},
		group:            map[model.GroupID]*model.Group{},
		formerName:       map[model.TopicID]string{},
		shareGroup:       map[string][]*model.Subscription{},
	}
	for _, t := range s.topics {
		s.index.topic[t.Name], s.index.topicByID[t.ID] = t, t
	}
	for _, d := range s.subscriptions {
		s.indexSubscription(d)
	}
	for _, g := range s.groups {
		s.index.group[g.ID] = g
	}
	s.totals = s.recount()
	s.diff.addAll()
	s.definitionsVersion = s.version
}

// Version implements model.Catalog.
func (s *state) Version() uint64 { return s.version }

var _ call.Catalog = (*state)(nil)

// DefinitionsVersion implements model.Catalog.
func (s *state) DefinitionsVersion() uint64 { return s.definitionsVersion }

// GroupCount implements model.Catalog.
func (s *state) GroupCount() int { return len(s.groups) }

// CountDeadLetterSources implements model.Catalog.
func (s *state) CountDeadLetterSources(name string) int { return s.totals.deadLetterSources[name] }

// SubscriptionsOf implements model.Catalog.
func (s *state) SubscriptionsOf(t *model.Topic) []*model.Subscription { return s.subscriptionsOf(t) }

// ClusterVersion implements model.Catalog.
func (s *state) ClusterVersion() compat.Version { return max(s.clusterVersion, compat.V1) }

// Topic implements model.Catalog.
func (s *state) Topic(name string) (*model.Topic, bool) {
	t, ok := s.index.topic[name]
	return t, ok
}

// TopicByID implements model.Catalog.
func (s *state) TopicByID(id model.TopicID) (*model.Topic, bool) {
	t, ok := s.index.topicByID[id]
	return t, ok
}

// Subscription implements model.Catalog.
func (s *state) Subscription(ref string) (*model.Subscription, bool) {
	d, ok := s.index.subscription[ref]
	return d, ok
}

// SubscriptionByID implements model.Catalog.
func (s *state) SubscriptionByID(id model.SubscriptionID) (*model.Subscription, bool) {
	d, ok := s.index.subscriptionByID[id]
	return d, ok
}

// Group implements model.Catalog.
func (s *state) Group(id model.GroupID) (*model.Group, bool) {
	g, ok := s.index.group[id]
	return g, ok
}

// Topics implements model.Catalog.
func (s *state) Topics() []*model.Topic { return share(s.topics, &s.shared.topics) }

// Subscriptions implements model.Catalog.
func (s *state) Subscriptions() []*model.Subscription {
	return share(s.subscriptions, &s.shared.subscriptions)
}

// Groups implements model.Catalog.
func (s *state) Groups() []*model.Group { return share(s.groups, &s.shared.groups) }

// Nodes implements model.Catalog.
func (s *state) Nodes() []*model.Node { return s.nodes }

func byTopicName(t *model.Topic, name string) int { return strings.Compare(t.Name, name) }

func bySubscriptionRef(d *model.Subscription, ref string) int { return strings.Compare(d.Ref(), ref) }

func byGroupID(g *model.Group, id model.GroupID) int { return cmp.Compare(g.ID, id) }

// share hands a list out. Without spare capacity, a reader's append cannot write to it.
func share[T any](list []*T, shared *bool) []*T {
	*shared = true
	return slices.Clip(list)
}

// unshare returns a list that may be changed in place.
func unshare[T any](list []*T, shared *bool) []*T {
	if !*shared {
		return list
	}
	*shared = false
	return slices.Clone(list)
}

// putTopic adds a topic or replaces the one of its name.
func (s *state) putTopic(t *model.Topic) {
	old := s.index.topic[t.Name]
	if old != nil {
		s.totals.countTopic(old, -1)
	}
	s.totals.countTopic(t, 1)
	s.topics = model.PutSorted(unshare(s.topics, &s.shared.topics), t, t.Name, byTopicName)
	s.index.topic[t.Name], s.index.topicByID[t.ID] = t, t
	s.diff.addTopic(t.ID)
	if old != nil && len(old.Partitions) != len(t.Partitions) {
		for _, d := range s.subscriptionsOf(t) {
			s.diff.addSubscription(d.ID)
		}
	}
}

// freeTopicName begins to drop or rename a topic.
func (s *state) freeTopicName(t *model.Topic) {
	s.totals.countTopic(t, -1)
	s.topics = model.DeleteSorted(unshare(s.topics, &s.shared.topics), []string{t.Name}, byTopicName)
	delete(s.index.topic, t.Name)
}

func (s *state) dropTopic(t *model.Topic) {
	s.dropStaging(t)
	if chunks, ok := s.Topic(model.ChunkTopicName(t.Name)); ok {
		s.dropTopic(chunks)
	}
	s.deleted = s.version
	s.freeTopicName(t)
	delete(s.index.topicByID, t.ID)
	delete(s.index.formerName, t.ID)
	s.diff.addTopic(t.ID)
	s.groups = model.DeleteSorted(unshare(s.groups, &s.shared.groups), slices.Sorted(slices.Values(t.Partitions)),
		byGroupID)
	for _, id := range t.Partitions {
		s.totals.countGroup(s.index.group[id], classOf(t), -1)
		delete(s.index.group, id)
		s.diff.addGroup(id)
	}
}

func (s *state) putSubscription(d *model.Subscription) {
	ref := d.Ref()
	if old := s.index.subscription[ref]; old != nil {
		s.totals.countSubscription(old, -1)
		s.unindexShareGroup(old)
		delete(s.index.alias, old.Alias)
		if old.Settings.DeadLetterTopic != d.Settings.DeadLetterTopic {
			s.leaveDeadLetterTopic(old)
		}
	}
	s.totals.countSubscription(d, 1)
	s.subscriptions = model.PutSorted(unshare(s.subscriptions, &s.shared.subscriptions), d, ref, bySubscriptionRef)
	s.indexSubscription(d)
	s.diff.addSubscription(d.ID)
}

func (s *state) indexSubscription(d *model.Subscription) {
	s.index.subscription[d.Ref()], s.index.subscriptionByID[d.ID] = d, d
	s.indexShareGroup(d)
	if d.Alias != "" {
		s.index.alias[d.Alias] = d
	}
	if d.DetachedTopic != "" {
		s.index.formerName[d.Topic] = d.TopicName
	}
}

// dropSubscriptions drops subscriptions of one topic, which are sorted by reference.
func (s *state) dropSubscriptions(list ...*model.Subscription) {
	var refs []string
	affectsTopic := false
	for _, d := range list {
		s.deleted = s.version
		refs = append(refs, d.Ref())
		s.totals.countSubscription(d, -1)
		delete(s.index.subscription, d.Ref())
		delete(s.index.subscriptionByID, d.ID)
		delete(s.index.alias, d.Alias)
		s.unindexShareGroup(d)
		s.diff.addSubscription(d.ID)
		s.leaveDeadLetterTopic(d)
		affectsTopic = affectsTopic || d.DetachedTopic != "" || d.Retention != 0
	}
	s.subscriptions = model.DeleteSorted(unshare(s.subscriptions, &s.shared.subscriptions), refs, bySubscriptionRef)
	if affectsTopic {
		s.followSubscriptions(list[0].Topic)
	}
}

// addGroups appends a topic's groups, whose ids are above all others.
func (s *state) addGroups(t *model.Topic, groups []*model.Group) {
	s.groups = append(unshare(s.groups, &s.shared.groups), groups...)
	for _, g := range groups {
		s.totals.countGroup(g, classOf(t), 1)
		s.index.group[g.ID] = g
		s.diff.addGroup(g.ID)
	}
}

// putGroup replaces a group that is there.
func (s *state) putGroup(g *model.Group) {
	class := classOf(s.index.topicByID[g.Topic])
	s.totals.countGroup(s.index.group[g.ID], class, -1)
	s.totals.countGroup(g, class, 1)
	s.groups = model.PutSorted(unshare(s.groups, &s.shared.groups), g, g.ID, byGroupID)
	s.index.group[g.ID] = g
	s.diff.addGroup(g.ID)
}

// node finds a node by name.
func (s *state) node(id model.NodeID) (*model.Node, bool) {
	i, ok := slices.BinarySearchFunc(s.nodes, id, byNodeID)
	if !ok {
		return nil, false
	}
	return s.nodes[i], true
}

func byNodeID(n *model.Node, id model.NodeID) int { return cmp.Compare(n.ID, id) }

// putNode adds a node or replaces the one of its name.
func (s *state) putNode(n *model.Node) {
	s.nodes = model.PutSorted(slices.Clone(s.nodes), n, n.ID, byNodeID)
}

// subscriptionsNamed returns the subscriptions whose TopicName is name. The result is valid until the next change.
func (s *state) subscriptionsNamed(name string) []*model.Subscription {
	first, _ := slices.BinarySearchFunc(s.subscriptions, name+"/", bySubscriptionRef)
	end := first
	for end < len(s.subscriptions) && s.subscriptions[end].TopicName == name {
		end++
	}
	return s.subscriptions[first:end]
}

// subscriptionsOf lists a topic's subscriptions by reference.
func (s *state) subscriptionsOf(t *model.Topic) []*model.Subscription {
	var of []*model.Subscription
	for _, d := range s.subscriptionsNamed(cmp.Or(s.index.formerName[t.ID], t.Name)) {
		if d.Topic == t.ID {
			of = append(of, d)
		}
	}
	return of
}

// coordinatorOf spreads subscriptions over the coordinator groups.
func (s *state) coordinatorOf(ref string) model.GroupID {
	return model.FirstCoordinatorGroup + model.GroupID(xxhash.Sum64String(ref)%uint64(s.coordinators))
}

func (s *state) partitionCount() int {
	first, _ := slices.BinarySearchFunc(s.groups, model.FirstPartitionGroup, byGroupID)
	return len(s.groups) - first
}

// drop returns a copy of the list without what matches.
func drop[T any](list []*T, matches func(*T) bool) []*T {
	var kept []*T
	for _, v := range list {
		if !matches(v) {
			kept = append(kept, v)
		}
	}
	return kept
}
