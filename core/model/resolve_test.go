package model

import (
	"testing"
)

// oneTopic is a catalog with a single topic.
type oneTopic struct {
	Catalog
	topic     *Topic
	restoring bool
}

func (c oneTopic) Topic(name string) (*Topic, bool) { return c.topic, name == c.topic.Name }
func (c oneTopic) Topics() []*Topic                 { return []*Topic{c.topic} }
func (c oneTopic) Tiering() Tiering                 { return Tiering{Restoring: c.restoring} }

func TestTopic(t *testing.T) {
	orders := &Topic{ID: 1, Name: "orders"}
	hidden := &Topic{ID: 2, Name: StagingName("orders")}
	for _, tc := range []struct {
		about   string
		catalog oneTopic
		name    string
		id      TopicID
		want    Code // 0: no error
	}{
		{"any ID", oneTopic{topic: orders}, "orders", 0, 0},
		{"its ID", oneTopic{topic: orders}, "orders", 1, 0},
		{"another ID", oneTopic{topic: orders}, "orders", 2, NotFound},
		{"another name", oneTopic{topic: orders}, "bills", 0, NotFound},
		{"hidden", oneTopic{topic: hidden}, hidden.Name, 0, NotFound},
		{"restore", oneTopic{topic: orders, restoring: true}, "orders", 0, Unavailable},
	} {
		var got Code
		if _, err := ResolveTopic(tc.catalog, tc.name, tc.id); err != nil {
			got = err.Code
		}
		if got != tc.want {
			t.Errorf("%s: got %v, want %v", tc.about, got, tc.want)
		}
	}
}

func TestCheckPartition(t *testing.T) {
	topic := &Topic{Partitions: make([]GroupID, 2)}
	if err := CheckPartition(topic, "partition", 1); err != nil {
		t.Errorf("the last partition: %v", err)
	}
	if CheckPartition(topic, "partition", 2) == nil {
		t.Error("a partition after the last one is accepted")
	}
}
