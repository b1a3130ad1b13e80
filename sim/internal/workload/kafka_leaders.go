package workload

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

const (
	kafkaEpochs  = "a leader epoch names one leader"
	kafkaFollows = "a Kafka client follows the leader"

	probeKafkaLeaderMoved = "kafka client follows a new leader"

	// kafkaFollowsIn is how long after an election a client may still be sent to the wrong node.
	kafkaFollowsIn = 5 * time.Second
)

// kafkaRouter asks for metadata. Like librdkafka 2.4 to 2.6, it takes a leader only with a higher epoch.
type kafkaRouter struct {
	*Client
	topic   string
	leaders map[int]namedLeader // by partition
	named   map[partitionEpoch]int32
	asking  bool
}

type namedLeader struct{ broker, epoch int32 }

type partitionEpoch struct {
	partition int
	epoch     int32
}

func (k *kafkaLoad) startRouter() {
	c := &kafkaRouter{Client: k.run.NewClient("kafka-router"), topic: k.topic,
		leaders: map[int]namedLeader{}, named: map[partitionEpoch]int32{}}
	k.router = c
	c.repeat(k.run.paced(500*time.Millisecond), func() { c.refresh(c.run.World.Nodes[c.other()]) })
	c.repeat(k.run.paced(2*time.Second), func() { // a node restarts with or without a listener
		node := random.Pick(c.rand, k.run.World.Nodes...)
		address := random.Pick(c.rand, "kafka:9092", "kafka:9092", "kafka:9092", "")
		c.Ask(&call.Admin{Request: &call.RegisterBroker{Node: node.ID, Address: address}}, time.Second,
			func(call.ClientResult, *model.Error) {})
	})
}

func (c *kafkaRouter) refresh(at *world.Node) {
	if c.asking {
		return
	}
	c.asking, c.Node = true, at.Index
	q := &call.GetRouting{Topics: []string{c.topic}, Wait: random.Pick(c.rand, 0, time.Second)}
	c.Ask(q, 2*time.Second, func(result call.ClientResult, err *model.Error) {
		c.asking = false
		if err == nil {
			c.update(result.(*call.GetRoutingResult))
		}
	})
}

func (c *kafkaRouter) update(routing *call.GetRoutingResult) {
	brokers := kafka.BrokersOf(routing)
	if brokers == nil || len(routing.Topics) == 0 || c.run.World.Excused(world.LeaderNamedInIsolation, routing.Isolated) {
		return
	}
	t := &routing.Topics[0]
	for i, p := range t.Partitions {
		broker, epoch := brokers.Leader(t, i)
		key := partitionEpoch{i, epoch}
		earlier, wasNamed := c.named[key]
		if wasNamed && earlier != broker {
			c.run.World.Violate(kafkaEpochs, "partition %d has the brokers %d and %d in epoch %d", i, earlier, broker, epoch)
		}
		if isRecorded := p.KafkaLeader.Node != "" && epoch != kafka.NoEpoch; isRecorded {
			c.named[key] = broker
		}
		current, isKnown := c.leaders[i]
		if isKnown && epoch <= current.epoch {
			continue
		}
		if isKnown && broker != current.broker {
			c.run.probe(probeKafkaLeaderMoved)
		}
		c.leaders[i] = namedLeader{broker, epoch}
	}
}

// checkKafkaLeaders requires that the router learns of the present leaders. lost is nil or a node that has failed.
func (r *Runner) checkKafkaLeaders(lost *world.Node) {
	if r.kafka == nil || r.kafka.router == nil {
		return
	}
	c := r.kafka.router
	wrong := r.Eventually(kafkaFollowsIn, func() string {
		if at := r.World.Nodes[c.other()]; at.Up && at != lost {
			c.refresh(at)
		} else {
			c.Node = at.Index
		}
		return c.wrongLeader(lost)
	})
	if wrong != "" {
		r.World.Violate(kafkaFollows, "%s", wrong)
	}
}

// wrongLeader describes a partition for which the router has another broker than the raft leader, although that has
// a listener, or one that cannot serve it.
func (c *kafkaRouter) wrongLeader(lost *world.Node) string {
	w := c.run.World
	catalog, why := w.Catalog()
	if why != "" {
		return why
	}
	t, exists := catalog.Topic(c.topic)
	if !exists {
		return ""
	}
	working := map[int32]model.NodeID{}
	for _, b := range model.BrokersOf(catalog) {
		if n := w.Node(b.Node); b.Address != "" && n != nil && n.Up && n != lost {
			working[b.ID] = b.Node
		}
	}
	// With key order, a broker that works stays until it hands the partition over, or for longer than this check lasts.
	hasKeyOrder := func(s *model.Subscription) bool { return s.Settings.KeyOrdered }
	awaitsHandover := slices.ContainsFunc(catalog.SubscriptionsOf(t), hasKeyOrder)
	for i, group := range t.Partitions {
		leader := w.LeaderOf(group)
		if leader == nil || leader == lost || len(working) == 0 {
			continue
		}
		used, works := working[c.leaders[i].broker]
		mustBeLeader := model.IsBroker(catalog, leader.ID) && !awaitsHandover
		if !works || (mustBeLeader && used != leader.ID) {
			return fmt.Sprintf("%s leads partition %d, but the client has %+v", leader.ID, i, c.leaders[i])
		}
	}
	return ""
}
