package session

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestConsumerLeavesAfterALostObject(t *testing.T) {
	c := NewConsumer(ConsumerConfig{Subscription: "orders/mail", Member: "a"})
	now := model.Mono(1)
	c.Done(now, c.Poll(now)[0].ID, nil, model.Reasoned(model.DataLoss, model.ReasonObjectLost, 0, "object is missing"))
	if c.Err() == nil {
		t.Fatal("the consumer did not fail")
	}
	c.Leave(now)
	for _, send := range c.Poll(now.Add(time.Second)) {
		if _, ok := send.Call.(*call.LeaveSubscription); ok {
			return
		}
	}
	t.Error("the member keeps its partitions until its session times out")
}
