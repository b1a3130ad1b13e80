package meta

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// withBrokers returns a catalog with the topic t, in which n001 and n002 have listeners and n003 has none.
func withBrokers(t *testing.T, version compat.Version) *Machine {
	m := New(firstFounding(3))
	applyAll(t, m, model.OK, &call.SetClusterVersion{Version: version},
		&call.RegisterBroker{Node: "n001", Address: "h:1"}, &call.RegisterBroker{Node: "n002", Address: "h:2"},
		&call.CreateTopic{Name: "t", Partitions: 3})
	return m
}

func partitionsOf(m *Machine, name string) (topic *model.Topic, groups []*model.Group) {
	topic, _ = m.state.Topic(name)
	for _, id := range topic.Partitions {
		g, _ := m.state.Group(id)
		groups = append(groups, g)
	}
	return topic, groups
}

func TestNewPartitionsRecordTheirPreferredBrokerFromVersion5(t *testing.T) {
	for _, version := range []compat.Version{compat.V4, compat.V5} {
		topic, groups := partitionsOf(withBrokers(t, version), "t")
		for _, g := range groups {
			var want model.KafkaLeader
			if preferred := g.Replicas[0].Node; version == compat.V5 && preferred != "n003" {
				want = model.KafkaLeader{Node: preferred, Epoch: model.LeaderEpoch(topic.ID)}
			}
			if g.KafkaLeader != want {
				t.Errorf("version %d, partition %d: got %+v, want %+v", version, g.Partition, g.KafkaLeader, want)
			}
		}
	}
}

func TestAnEpochRisesExactlyWithItsLeader(t *testing.T) {
	m := withBrokers(t, compat.V5)
	topic, _ := partitionsOf(m, "t")
	set := func(node model.NodeID) model.KafkaLeader {
		applyAll(t, m, model.OK, &call.SetKafkaLeaders{Leaders: []call.PartitionLeader{
			{Group: topic.Partitions[0], Node: node}, {Group: model.MetaGroup, Node: node}, {Group: 9999, Node: node}}})
		_, groups := partitionsOf(m, "t")
		return groups[0].KafkaLeader
	}
	first, second, third := set("n001"), set("n002"), set("n001")
	if second.Node != "n002" || second.Epoch <= first.Epoch || third.Epoch <= second.Epoch {
		t.Errorf("the leaders are %+v, %+v and %+v", first, second, third)
	}
	for _, node := range []model.NodeID{"n001", "n003", "stranger"} {
		if got := set(node); got != third {
			t.Errorf("naming %s changed %+v to %+v", node, third, got)
		}
	}

	restored := New(founding(3))
	if err := restored.Restore(m.Snapshot()); err != nil {
		t.Fatal(err)
	}
	if _, groups := partitionsOf(restored, "t"); groups[0].KafkaLeader != third {
		t.Errorf("the snapshot has %+v, not %+v", groups[0].KafkaLeader, third)
	}
	applyAll(t, restored, model.OK, &call.DeleteTopic{Name: "t"}, &call.CreateTopic{Name: "t"})
	if successor, _ := partitionsOf(restored, "t"); model.LeaderEpoch(successor.ID) <= third.Epoch {
		t.Errorf("the new topic starts at epoch %d, and the old one had reached %d", successor.ID, third.Epoch)
	}
}
