package kafkaapi

import (
	"cmp"
	"strconv"
	"sync"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// uuid is a topic's ID in the Kafka protocol: its ID in the catalog, and then the cluster's. A restored topic
// therefore gets a new one, which is right, because it assigns lost offsets again.
type uuid = [16]byte

// The first versions with topic IDs in place of names.
const produceByID, fetchByID, offsetsByID = 13, firstVersionByID, 10

// maxCachedNames bounds topicNames, which would otherwise keep every deleted topic.
const maxCachedNames = 1 << 16

var (
	errUnknownTopicID = model.Errorf(model.NotFound, "no topic has this ID")
	errUnconfirmedID  = model.Reasoned(model.Unavailable, model.ReasonNoLeader, 0,
		"this node does not know the topic ID, and cannot reach the metadata leader")
)

// topicRef is a topic as a request gives it.
type topicRef struct {
	name string
	id   model.TopicID // 0 if the request has the name. Calls pass it on, because the name may have a new owner
	byID bool
	err  *model.Error // why the ID has no name
}

// code adapts the code of a failed call to the way in which the request gave the topic. err may be nil.
func (t topicRef) code(code kafka.Code, err *model.Error) kafka.Code {
	isGone := err != nil && (err.Code == model.NotFound || err.Code == model.FailedPrecondition)
	if t.byID && isGone && code == kafka.UnknownTopicOrPartition {
		return kafka.UnknownTopicID
	}
	return code
}

// topicNames caches the names of topic IDs. An ID is never reused, so a stale entry can only name a deleted topic.
type topicNames struct {
	mu    sync.RWMutex
	names map[model.TopicID]string
}

func (c *topicNames) get(id model.TopicID) string {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.names[id]
}

func (c *topicNames) add(topics []call.TopicRouting) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.names == nil || len(c.names) > maxCachedNames {
		c.names = map[model.TopicID]string{}
	}
	for _, t := range topics {
		c.names[t.ID] = t.Name
	}
}

func (r *request) clusterNumber() uint64 {
	number, _ := strconv.ParseUint(r.server.node.Engine.ClusterID(r.ctx), 16, 64) // a broker has joined a cluster
	return number
}

// uuidOf returns the ID by which Kafka clients know a topic, and zero for no topic.
func (r *request) uuidOf(id model.TopicID) (u uuid) {
	if id != 0 {
		be.PutUint64(u[:], uint64(id))
		be.PutUint64(u[8:], r.clusterNumber())
	}
	return u
}

// topicIDOf returns 0 for an ID that this cluster cannot have issued.
func (r *request) topicIDOf(u uuid) model.TopicID {
	if be.Uint64(u[8:]) != r.clusterNumber() {
		return 0
	}
	return model.TopicID(be.Uint64(u[:]))
}

// resolveTopics returns the n topics of a request, whose version has IDs if byID is set. It does not check
// permissions, so a response must not reveal the name of an ID until a call for that topic has succeeded.
func (r *request) resolveTopics(n int, byID bool, topic func(i int) (string, uuid)) []topicRef {
	refs := make([]topicRef, n)
	var uncached []model.TopicID
	var previous uuid
	for i := range refs {
		name, u := topic(i)
		if !byID {
			refs[i].name = name
			continue
		}
		if i > 0 && u == previous { // Fetch gives the ID of each partition
			refs[i] = refs[i-1]
			continue
		}
		previous = u
		id := r.topicIDOf(u)
		refs[i] = topicRef{name: r.server.names.get(id), id: id, byID: true}
		if id == 0 {
			refs[i].err = errUnknownTopicID
		} else if refs[i].name == "" {
			uncached = append(uncached, id)
		}
	}
	if len(uncached) == 0 {
		return refs
	}
	names, missing := r.lookUpNames(uncached)
	for i := range refs {
		t := &refs[i]
		t.name = cmp.Or(t.name, names[t.id])
		if t.name == "" {
			t.err = cmp.Or(t.err, missing)
		}
	}
	return refs
}

// lookUpNames returns the names that the catalog has, and the error for the other IDs.
func (r *request) lookUpNames(ids []model.TopicID) (names map[model.TopicID]string, missing *model.Error) {
	result, _ := r.server.node.Engine.Submit(r.ctx, &call.GetRouting{TopicIDs: ids}, 0)
	routing, ok := result.(*call.GetRoutingResult)
	if !ok {
		return nil, errUnconfirmedID
	}
	r.server.names.add(routing.Topics)
	names = make(map[model.TopicID]string, len(routing.Topics))
	for _, t := range routing.Topics {
		names[t.ID] = t.Name
	}
	if !routing.Current { // clients give up on a topic after a few UNKNOWN_TOPIC_ID
		return names, errUnconfirmedID
	}
	return names, errUnknownTopicID
}
