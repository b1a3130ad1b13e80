package resolve

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

// oneTopic is a catalog with a single topic.
type oneTopic struct {
	model.Catalog
	topic     *model.Topic
	restoring bool
}

func (c oneTopic) Topic(name string) (*model.Topic, bool) { return c.topic, name == c.topic.Name }
func (c oneTopic) Topics() []*model.Topic                 { return []*model.Topic{c.topic} }
func (c oneTopic) Tiering() model.Tiering                 { return model.Tiering{Restoring: c.restoring} }

func TestTopic(t *testing.T) {
	orders := &model.Topic{ID: 1, Name: "orders"}
	hidden := &model.Topic{ID: 2, Name: model.StagingName("orders")}
	for _, tc := range []struct {
		about   string
		catalog oneTopic
		name    string
		id      model.TopicID
		want    model.Code // 0: no error
	}{
		{"any ID", oneTopic{topic: orders}, "orders", 0, 0},
		{"its ID", oneTopic{topic: orders}, "orders", 1, 0},
		{"another ID", oneTopic{topic: orders}, "orders", 2, model.NotFound},
		{"another name", oneTopic{topic: orders}, "bills", 0, model.NotFound},
		{"hidden", oneTopic{topic: hidden}, hidden.Name, 0, model.NotFound},
		{"restore", oneTopic{topic: orders, restoring: true}, "orders", 0, model.Unavailable},
	} {
		var got model.Code
		if _, err := Topic(tc.catalog, tc.name, tc.id); err != nil {
			got = err.Code
		}
		if got != tc.want {
			t.Errorf("%s: got %v, want %v", tc.about, got, tc.want)
		}
	}
}

func TestCheckPartition(t *testing.T) {
	topic := &model.Topic{Partitions: make([]model.GroupID, 2)}
	if err := CheckPartition(topic, "partition", 1); err != nil {
		t.Errorf("the last partition: %v", err)
	}
	if CheckPartition(topic, "partition", 2) == nil {
		t.Error("a partition after the last one is accepted")
	}
}
