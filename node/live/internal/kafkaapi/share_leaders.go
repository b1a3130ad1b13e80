package kafkaapi

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/core/model"
)

// Any node can serve a share fetch, so a client would keep a partition's former leader until it next reads the
// metadata, and then drop the acknowledgements of the records that it holds. With key order, a node therefore looks for
// partitions that have moved. It hands over those whose record it still is (share_release.go), and names the new leader
// of the others, in a fetch that holds none of their records.

const (
	leaderCheckInterval = time.Second
	// leaderCheckTimeout keeps an election of the metadata leader from delaying a fetch for long.
	leaderCheckTimeout = 200 * time.Millisecond
)

var errLeaderMoved = kafka.Errorf(kafka.NotLeaderOrFollower, "another node leads the partition now")

// partitionLeader is a leader that a response names.
type partitionLeader struct {
	broker call.BrokerStatus
	epoch  int32
}

// withoutMoved removes the partitions with key order that another node leads.
func (f *shareFetcher) withoutMoved(sources []shareSource) []shareSource {
	now := f.server.monotonic()
	isDue := now >= model.Mono(f.session.NextLeaderCheck.Load())
	var ids []model.TopicID
	for _, s := range sources {
		if s.isKeyOrdered {
			ids = append(ids, s.topic.id)
			isDue = isDue || f.server.handovers.hasProposed(s.id, s.partitions)
		}
	}
	if len(ids) == 0 || !isDue {
		return sources
	}
	ctx, cancel := context.WithTimeout(f.ctx, leaderCheckTimeout)
	defer cancel()
	routing, err := submit[*call.GetRoutingResult](ctx, f.request, &call.GetRouting{TopicIDs: ids}, 0)
	hasMoved := false
	if err == nil {
		hasMoved = f.removeMoved(sources, routing)
	}
	if !hasMoved { // otherwise the next fetch must not take more of those partitions either
		f.session.NextLeaderCheck.Store(int64(now.Add(leaderCheckInterval)))
	}
	return slices.DeleteFunc(sources, func(s shareSource) bool { return len(s.partitions) == 0 })
}

func (f *shareFetcher) removeMoved(sources []shareSource, routing *call.GetRoutingResult) (hasMoved bool) {
	b := kafka.BrokersOf(routing)
	if b == nil {
		return false
	}
	topics := map[model.TopicID]*call.TopicRouting{}
	for i := range routing.Topics {
		topics[routing.Topics[i].ID] = &routing.Topics[i]
	}
	for i := range sources {
		s := &sources[i]
		t := topics[s.topic.id]
		if t == nil {
			continue
		}
		f.server.updateHandovers(s.id, t, routing, b)
		if !routing.Current {
			continue
		}
		s.partitions = slices.DeleteFunc(slices.Clone(s.partitions), func(p model.Partition) bool {
			leader, isElsewhere := otherLeader(b, routing.Self, t, p)
			if isElsewhere {
				hasMoved = true
				f.redirect(s.id, p, leader)
			}
			return isElsewhere
		})
	}
	return hasMoved
}

// otherLeader returns the recorded leader of a partition, if that is another node that works.
func otherLeader(b *kafka.Brokers, self model.NodeID, t *call.TopicRouting, p model.Partition) (partitionLeader, bool) {
	if int(p) >= len(t.Partitions) {
		return partitionLeader{}, false
	}
	id, epoch := b.Leader(t, int(p))
	recorded := b.ByNode[t.Partitions[p].KafkaLeader.Node]
	isElsewhere := recorded.Reachable && recorded.ID == id && recorded.Node != self
	return partitionLeader{recorded, epoch}, isElsewhere
}

// redirect names a partition's leader, unless the client has yet to acknowledge records of it here.
func (f *shareFetcher) redirect(topic uuid, p model.Partition, leader partitionLeader) {
	isInUse := false
	partitions := []model.Partition{p}
	f.session.Use(topic, func(c *sharegroup.Consumer) { isInUse = c.HoldsKeysOf(partitions, f.server.monotonic()) })
	if isInUse {
		return
	}
	f.failSource(shareSource{id: topic, partitions: partitions}, errLeaderMoved)
	if f.topics.has(topic, p) {
		f.topics.topic(topic).partition(p).leader = &leader
		f.deadline = time.Now()
	}
}

// describeLeaders returns the addresses of the leaders that the response names.
func (f *shareFetcher) describeLeaders() (endpoints []kmsg.ShareFetchResponseNodeEndpoint) {
	isListed := map[int32]bool{}
	for _, t := range f.topics.list {
		for _, p := range t.partitions {
			if p.leader == nil || isListed[p.leader.broker.ID] {
				continue
			}
			broker := p.leader.broker
			isListed[broker.ID] = true
			endpoint := kmsg.ShareFetchResponseNodeEndpoint{NodeID: broker.ID, Rack: nullable(broker.Rack)}
			endpoint.Host, endpoint.Port = hostPort(broker)
			endpoints = append(endpoints, endpoint)
		}
	}
	return endpoints
}
