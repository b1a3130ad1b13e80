package gateway

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

func missingKey(field string, i int, t *model.Topic) *model.Error {
	return model.Invalid(fmt.Sprintf("%s[%d].key", field, i), "is required, because topic %q is compacted", t.Name)
}

// checkKeys returns an error if the topic is compacted and a message has no key.
func checkKeys(field string, messages []batch.Message, t *model.Topic) *model.Error {
	if t.Cleanup.Compacts() {
		if i := slices.IndexFunc(messages, func(m batch.Message) bool { return !m.HasKey() }); i >= 0 {
			return missingKey(field, i, t)
		}
	}
	return nil
}

// checkBatchKeys is checkKeys for an encoded batch, which it decodes only if it has the hash of an empty key.
func (g *Gateway) checkBatchKeys(rq *request, v batch.View, t *model.Topic, then func()) {
	suspect, empty := false, uint32(batch.KeyHash(nil)>>32)
	for i := 0; t.Cleanup.Compacts() && !suspect && i < int(v.Count()); i++ {
		hash, _ := v.Entry(i)
		suspect = hash == empty
	}
	if !suspect {
		then()
		return
	}
	keyless := -1
	unpack := g.cfg.Unpack
	hasKey := func(i int, m *batch.Message) bool {
		if !m.HasKey() {
			keyless = i
		}
		return keyless < 0
	}
	g.h.Submit(&work.Job{Flow: work.Flow{Topic: t.ID, Publish: true}, Bytes: v.ExpandedSize(), Canceled: rq.ended,
		Run: func() { _ = v.Scan(unpack, 0, int(v.Count()), hasKey) }, // verify refuses what cannot be decoded
		Done: func() {
			if keyless >= 0 {
				g.reply(rq, nil, missingKey("messages", keyless, t))
				return
			}
			then()
		},
	})
}

func wrongHash(t *model.Topic, used model.KeyHash) *model.Error {
	return model.Errorf(model.FailedPrecondition, "topic %q places keys by %s, but this client has placed them by %s, "+
		"which would break the order per key; upgrade the client to release 0.8.0 or later, or set key_hash in your own",
		t.Name, t.KeyHash.Name(), used.Name())
}

// checkBatchHash refuses a batch whose keys a client has placed by another hash than the topic's.
func checkBatchHash(c *call.PublishBatch, v batch.View, t *model.Topic) *model.Error {
	isPlacedByKey := v.MapVersion() != 0 && len(t.Partitions) > 1
	if isPlacedByKey && c.KeyHash != t.KeyHash {
		return wrongHash(t, c.KeyHash)
	}
	return nil
}

// checkPlacement is checkBatchHash for messages. Such a request has no map version, so only its keys show that a hash
// has chosen the partition. Clients that route by themselves send a producer and the topic's ID.
func checkPlacement(c *call.Publish, t *model.Topic) *model.Error {
	routesItself := c.HasPartition && c.Producer != 0 && c.TopicID != 0
	if !routesItself || c.KeyHash == t.KeyHash {
		return nil
	}
	isMisplaced := false
	for i := range c.Messages {
		key := c.Messages[i].Key
		if len(key) == 0 {
			continue
		}
		if batch.PartitionFor(key, uint32(len(t.Partitions)), c.KeyHash) != c.Partition {
			return nil // the publisher has chosen the partition
		}
		isMisplaced = isMisplaced || batch.PartitionIn(t, key) != c.Partition
	}
	if isMisplaced {
		return wrongHash(t, c.KeyHash)
	}
	return nil
}
