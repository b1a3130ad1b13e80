package engine

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	maxTopics        = 100       // with series of their own
	otherTopics      = "(other)" // the label of the rest; not a valid topic name
	maxSwaps         = 10        // topics that can lose their series in one rate window
	maxHotPartitions = 10
	rateWindow       = 10 * time.Second
)

type counters struct{ messages, bytes, readBytes uint64 }

type topicTraffic struct {
	own     *counters // nil while the topic counts as otherTopics
	score   float64   // bytes published and read, decayed in each rate window
	present bool      // in the sample being processed
}

type hotPartition struct {
	topic          string
	partition      model.Partition
	bytesPerSecond float64
}

// traffic gives the busiest topics their own counters. Each increment goes to exactly one
// counter, so no counter decreases or jumps when a topic gains or loses its series.
type traffic struct {
	topics      map[string]*topicTraffic
	named       int // topics with their own counters
	other       counters
	windowStart time.Time
	hot         []hotPartition // of the last complete window

	released, redriven, repeated uint64 // messages
}

func (t *traffic) add(before *groupState, g *core.GroupHealth) {
	// Chunks are not published by clients, and their reads also count for the compacted topic.
	if g.Topic == "" || g.Replica == 0 || strings.HasSuffix(g.Topic, model.ChunkTopicName("")) {
		return
	}
	topic := t.topics[g.Topic]
	if topic == nil {
		topic = &topicTraffic{}
		t.topics[g.Topic] = topic
	}
	if topic.own == nil && t.named < maxTopics {
		topic.own = &counters{}
		t.named++
	}
	published, read := g.PublishedBytes-before.PublishedBytes, g.ReadBytes-before.ReadBytes
	c := cmp.Or(topic.own, &t.other)
	c.messages += g.PublishedMessages - before.PublishedMessages
	c.bytes += published
	c.readBytes += read
	t.repeated += g.RepeatedMessages - before.RepeatedMessages
	if n := g.TransferredMessages - before.TransferredMessages; strings.HasSuffix(g.Topic, model.StagingName("")) {
		t.released += n
	} else {
		t.redriven += n
	}
	before.windowBytes += published
	topic.score += float64(published + read)
	topic.present = true
}

func (t *traffic) endSample(now time.Time, groups map[model.GroupID]*groupState) {
	for name, topic := range t.topics {
		if !topic.present {
			delete(t.topics, name)
			if topic.own != nil {
				t.named--
			}
		}
		topic.present = false
	}
	elapsed := now.Sub(t.windowStart)
	if elapsed < rateWindow {
		return
	}
	t.windowStart, t.hot = now, nil
	for _, g := range groups {
		if g.windowBytes > 0 {
			t.hot = append(t.hot, hotPartition{g.Topic, g.Partition, float64(g.windowBytes) / elapsed.Seconds()})
		}
		g.windowBytes = 0
	}
	slices.SortFunc(t.hot, func(a, b hotPartition) int {
		return cmp.Or(cmp.Compare(b.bytesPerSecond, a.bytesPerSecond),
			cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
	})
	t.hot = t.hot[:min(len(t.hot), maxHotPartitions)]
	t.promoteBusiest()
}

// promoteBusiest requires twice the traffic for a swap, so that similar topics do not take turns.
func (t *traffic) promoteBusiest() {
	var named, unnamed []*topicTraffic
	byScore := func(a, b *topicTraffic) int { return cmp.Compare(a.score, b.score) }
	for _, topic := range slices.SortedFunc(maps.Values(t.topics), byScore) {
		topic.score *= 0.9 // a half-life of about a minute
		if topic.own != nil {
			named = append(named, topic)
		} else {
			unnamed = append(unnamed, topic)
		}
	}
	slices.Reverse(unnamed)
	for i := range min(len(named), len(unnamed), maxSwaps) {
		if unnamed[i].score > 2*named[i].score {
			named[i].own, unnamed[i].own = nil, &counters{}
		}
	}
}

// largestTopics returns the local bytes of the maxTopics largest topics, and of otherTopics.
func largestTopics(groups []core.GroupHealth) map[string]uint64 {
	sizes := map[string]uint64{}
	for i := range groups {
		if g := &groups[i]; g.Topic != "" && g.Replica != 0 {
			sizes[g.OwnerTopic()] += g.LocalBytes
		}
	}
	names := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int {
		return cmp.Or(cmp.Compare(sizes[b], sizes[a]), cmp.Compare(a, b))
	})
	for _, name := range names[min(len(names), maxTopics):] {
		sizes[otherTopics] += sizes[name]
		delete(sizes, name)
	}
	return sizes
}
