package engine

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/model"
)

var kindNames = map[model.GroupKind]string{
	model.GroupMeta: "metadata", model.GroupCoordinator: "coordinator", model.GroupPartition: "partition",
}

// Collect sends the metrics as of the latest sample.
func (m *Monitor) Collect(to Sink) {
	m.mu.Lock()
	defer m.mu.Unlock()
	to.Gauge("tapedeck_metadata_leader_known", "1 while the node knows the metadata leader.")(
		One(m.last.MetadataLeader != ""))
	to.Gauge("tapedeck_caught_up", "1 once the node's replicas have caught up after its start.")(One(m.caughtUp))
	up := to.Gauge("tapedeck_peer_up", "1 while this node can reach a peer.", "peer")
	lag := to.Gauge("tapedeck_replica_lag_entries",
		"Committed raft entries that a peer lacks in the groups that this node leads.", "peer")
	state := to.Gauge("tapedeck_peer_state", "1 for the state in which this node finds a peer.", "peer", "state")
	failures := to.Counter("tapedeck_peer_failures_total", "Times that a peer has ceased to be live.", "peer")
	for _, p := range m.last.Peers {
		state(1, string(p.ID), p.State)
		failures(float64(p.Failures), string(p.ID))
		up(One(p.Up), string(p.ID))
		lag(float64(p.Lag), string(p.ID))
	}
	for kind, name := range kindNames {
		m.collectGroups(to, kind, name)
	}
	m.collectTopics(to)
}

func (m *Monitor) collectGroups(to Sink, kind model.GroupKind, name string) {
	var local, led, degraded, unavailable float64
	for i := range m.last.Groups {
		if g := &m.last.Groups[i]; g.Kind == kind {
			local += One(g.Replica != 0)
			led += One(g.Leading)
			degraded += One(g.UnderReplicated)
			unavailable += One(g.Leaderless)
		}
	}
	to.Gauge("tapedeck_replicas", "Replicas on this node.", "kind")(local, name)
	to.Gauge("tapedeck_leaders", "Raft groups that this node leads.", "kind")(led, name)
	to.Counter("tapedeck_elections_total", "Elections won, including leadership transfers.", "kind")(
		float64(m.elections[kind]), name)
	if kind == model.GroupPartition {
		to.Gauge("tapedeck_partitions_under_replicated",
			"Partitions with fewer up-to-date replicas than their replication factor. Sum over all nodes.")(degraded)
		to.Gauge("tapedeck_partitions_leaderless", "Partitions without a leader. Sum over all nodes.")(unavailable)
		return
	}
	to.Gauge("tapedeck_system_groups_under_replicated",
		"Metadata and coordinator groups with a voter that is down or behind. Sum over all nodes.", "kind")(degraded, name)
	to.Gauge("tapedeck_system_groups_leaderless",
		"Metadata and coordinator groups without a leader. Sum over all nodes.", "kind")(unavailable, name)
}

func (m *Monitor) collectTopics(to Sink) {
	messages := to.Counter("tapedeck_topic_published_messages_total", "Messages committed as leader.", "topic")
	published := to.Counter("tapedeck_topic_published_bytes_total", "Bytes committed as leader.", "topic")
	read := to.Counter("tapedeck_topic_read_bytes_total", "Bytes read from this node's replicas.", "topic")
	local := to.Gauge("tapedeck_topic_local_bytes", "Message bytes in this node's segments.", "topic")
	hot := to.Gauge("tapedeck_hot_partition_bytes_per_second",
		"Publish rate of the ten busiest partitions that this node leads.", "topic", "partition")
	sendTopic := func(name string, c *counters) {
		messages(float64(c.messages), name)
		published(float64(c.bytes), name)
		read(float64(c.readBytes), name)
	}
	to.Counter("tapedeck_scheduled_released_total", "Scheduled messages released as leader.")(float64(m.traffic.released))
	to.Counter("tapedeck_dead_letters_redriven_total", "Dead letters redriven as leader.")(float64(m.traffic.redriven))
	to.Counter("tapedeck_repeated_messages_total", "Repeated IDs dropped as leader.")(float64(m.traffic.repeated))
	sendTopic(otherTopics, &m.traffic.other)
	for name, topic := range m.traffic.topics {
		if topic.own != nil {
			sendTopic(name, topic.own)
		}
	}
	for name, size := range largestTopics(m.last.Groups) {
		local(float64(size), name)
	}
	for _, p := range m.traffic.hot {
		hot(p.bytesPerSecond, p.topic, fmt.Sprint(p.partition))
	}
}
