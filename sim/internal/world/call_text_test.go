package world

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestDescribeCall(t *testing.T) {
	for want, q := range map[string]call.Client{
		"update topic: name=t retention_time=1m0s": &call.Admin{
			Request: &call.UpdateTopic{Name: "t", Settings: model.TopicSettings{RetentionTime: time.Minute}}},
		"create subscription: topic=t name=s": &call.CreateSubscriptionCall{Topic: "t", Name: "s"},
		"publish: topic=t":                    &call.Publish{Topic: "t", Messages: []batch.Message{{Payload: []byte("hi")}}},
		"get cluster: ":                       &call.GetCluster{},
	} {
		if name, fields := DescribeCall(q); name+": "+fields != want {
			t.Errorf("got %s: %s, want %s", name, fields, want)
		}
	}
}
