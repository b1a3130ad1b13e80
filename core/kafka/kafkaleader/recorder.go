package kafkaleader

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// gatherDelay lets the elections after a node's failure share a proposal.
	gatherDelay = 20 * time.Millisecond
	// A pause follows each proposal. It grows with the catalog, because every node applies each entry, and the
	// elections of a large cluster need that time.
	minPause, maxPause = 100 * time.Millisecond, time.Second
	pausePerGroup      = 250 * time.Microsecond
	// watchInterval is how often a node checks the other brokers that are recorded for its partitions.
	watchInterval = 250 * time.Millisecond
)

// handoverWait outlasts the time that a listener takes to notice another leader and to wait for its share consumers.
// A broker without such consumers forwards its requests for that long.
const handoverWait = 20 * time.Second

// Host is the node.
type Host interface {
	Now() model.Mono
	Self() model.NodeID
	// Catalog is nil until the node has joined a cluster.
	Catalog() call.Catalog
	// LedGroups yields the groups that the node leads, by ID.
	LedGroups() iter.Seq[model.GroupID]
	// Leads reports whether the node leads a group.
	Leads(model.GroupID) bool
	// Responds reports whether packets get to a node and back.
	Responds(model.NodeID) bool
	// Propose sends a command to the metadata group. It calls done once, in a later step or at the end of this one.
	Propose(command call.Request, done func())
}

// Recorder proposes the Kafka leaders of the partitions that one node leads.
type Recorder struct {
	host      Host
	due       model.Mono // of the next comparison
	proposing bool
	// The next comparison covers all led groups, or else the changed ones.
	all     bool
	changed map[model.GroupID]bool
	// awaited has the time since which a record is out of date, for the groups that wait for a handover.
	awaited map[model.GroupID]model.Mono
}

// NewRecorder returns a recorder that waits for a change.
func NewRecorder(host Host) *Recorder {
	return &Recorder{host: host, due: model.Never, changed: map[model.GroupID]bool{}}
}

// Next returns when the recorder needs a Tick.
func (r *Recorder) Next() model.Mono { return r.due }

// Changed schedules a comparison of all groups.
func (r *Recorder) Changed() {
	if r.schedule() {
		r.all = true
	}
}

// GroupChanged schedules a comparison of one group.
func (r *Recorder) GroupChanged(id model.GroupID) {
	if r.host.Leads(id) && r.schedule() {
		r.changed[id] = true
	}
}

// schedule reports whether a comparison follows. A cluster without Kafka listeners makes none.
func (r *Recorder) schedule() bool {
	catalog := r.host.Catalog()
	isNeeded := catalog != nil && len(model.BrokersOf(catalog)) > 0
	if isNeeded && !r.proposing {
		r.due = min(r.due, r.host.Now().Add(gatherDelay))
	}
	return isNeeded
}

// takeGroups returns the led groups that the next comparison covers, by ID.
func (r *Recorder) takeGroups() []model.GroupID {
	var ids []model.GroupID
	if r.all {
		ids = slices.Collect(r.host.LedGroups())
	} else {
		ids = slices.Sorted(maps.Keys(r.changed))
	}
	r.all = false
	r.changed = map[model.GroupID]bool{}
	return slices.DeleteFunc(ids, func(id model.GroupID) bool { return !r.host.Leads(id) })
}

// Tick proposes the records that are out of date.
func (r *Recorder) Tick() {
	if r.host.Now() < r.due {
		return
	}
	r.due = model.Never
	catalog := r.host.Catalog()
	if catalog == nil { // the node's metadata replica is being rebuilt
		return
	}
	groups := r.takeGroups()
	var changes []call.PartitionLeader
	if model.IsBroker(catalog, r.host.Self()) {
		changes = outdated(catalog, groups, func(*model.Group) model.NodeID { return r.host.Self() })
	} else if brokers := r.responsiveBrokers(catalog); len(brokers) > 0 {
		changes = outdated(catalog, groups, func(g *model.Group) model.NodeID { return delegate(g, brokers) })
	}
	changes = r.withoutAwaited(catalog, changes)
	if len(changes) == 0 {
		if len(r.awaited) > 0 { // no election follows if the recorded broker fails now
			r.due = r.host.Now().Add(watchInterval)
		}
		r.watchDelegates(catalog)
		return
	}
	pause := min(minPause+pausePerGroup*time.Duration(catalog.GroupCount()), maxPause)
	for _, change := range changes {
		r.changed[change.Group] = true
	}
	r.proposing = true
	r.host.Propose(&call.SetKafkaLeaders{Leaders: changes}, func() {
		// The next comparison finds what a failed proposal has left, and what has changed meanwhile.
		r.proposing = false
		r.due = r.host.Now().Add(pause)
	})
}

// outdated returns the partitions whose record is not the chosen node.
func outdated(catalog call.Catalog, groups []model.GroupID,
	choose func(*model.Group) model.NodeID) (changes []call.PartitionLeader) {
	for _, id := range groups {
		g, exists := catalog.Group(id)
		if !exists || !isVisible(catalog, g) {
			continue
		}
		if node := choose(g); node != g.KafkaLeader.Node {
			changes = append(changes, call.PartitionLeader{Group: id, Node: node})
		}
	}
	return changes
}

// withoutAwaited leaves the changes that a recorded broker may still make itself to the next comparison.
func (r *Recorder) withoutAwaited(catalog call.Catalog, changes []call.PartitionLeader) (due []call.PartitionLeader) {
	now := r.host.Now()
	earlier := r.awaited
	r.awaited = map[model.GroupID]model.Mono{}
	for _, change := range changes {
		if !r.expectsHandover(catalog, change.Group) {
			due = append(due, change)
			continue
		}
		since, wasAwaited := earlier[change.Group]
		if !wasAwaited {
			since = now
		}
		r.awaited[change.Group] = since
		r.changed[change.Group] = true
		if now.Sub(since) >= handoverWait {
			due = append(due, change)
		}
	}
	return due
}

// expectsHandover reports whether a visible partition's recorded broker works, and may have records with key order out.
func (r *Recorder) expectsHandover(catalog call.Catalog, id model.GroupID) bool {
	g, _ := catalog.Group(id)
	recorded := g.KafkaLeader.Node
	if !model.IsBroker(catalog, recorded) || !r.host.Responds(recorded) {
		return false
	}
	t, _ := catalog.TopicByID(g.Topic)
	hasKeyOrder := func(s *model.Subscription) bool { return s.Settings.KeyOrdered }
	return slices.ContainsFunc(catalog.SubscriptionsOf(t), hasKeyOrder)
}

// HandOver proposes successors for the partitions whose record is this node. The caller repeats it after a failure.
func (r *Recorder) HandOver(successors []call.PartitionLeader) {
	catalog := r.host.Catalog()
	if catalog == nil {
		return
	}
	var changes []call.PartitionLeader
	for _, successor := range successors {
		g, exists := catalog.Group(successor.Group)
		isRecorded := exists && g.KafkaLeader.Node == r.host.Self()
		// The leadership may have moved again while the consumers finished.
		if isRecorded && !r.host.Leads(successor.Group) && r.host.Responds(successor.Node) {
			changes = append(changes, successor)
		}
	}
	if len(changes) > 0 {
		r.host.Propose(&call.SetKafkaLeaders{Leaders: changes}, func() {})
	}
}

// watchDelegates keeps the timer of a node without a listener running, because no election follows the failure of a
// broker that it has named.
func (r *Recorder) watchDelegates(catalog call.Catalog) {
	hasListener := func(b model.Broker) bool { return b.Address != "" }
	if !model.IsBroker(catalog, r.host.Self()) && slices.ContainsFunc(model.BrokersOf(catalog), hasListener) {
		r.due = r.host.Now().Add(watchInterval)
		r.all = true
	}
}

func (r *Recorder) responsiveBrokers(catalog call.Catalog) (nodes []model.NodeID) {
	for _, b := range model.BrokersOf(catalog) {
		if b.Address != "" && r.host.Responds(b.Node) {
			nodes = append(nodes, b.Node)
		}
	}
	return nodes
}

// isVisible reports whether Kafka clients can see a group as a partition.
func isVisible(catalog call.Catalog, g *model.Group) bool {
	if g.Kind != model.GroupPartition {
		return false
	}
	t, exists := catalog.TopicByID(g.Topic)
	return exists && !t.IsHidden() && !t.Detached
}

// delegate chooses the broker that forwards to a leader without a listener. brokers is not empty.
func delegate(g *model.Group, brokers []model.NodeID) model.NodeID {
	if slices.Contains(brokers, g.KafkaLeader.Node) {
		return g.KafkaLeader.Node
	}
	for _, replica := range g.Replicas {
		if slices.Contains(brokers, replica.Node) {
			return replica.Node
		}
	}
	return brokers[int(g.ID)%len(brokers)]
}
