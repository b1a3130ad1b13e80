package kafka

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestGroupKeysBecomeSettings(t *testing.T) {
	for _, c := range []struct {
		key, value string
		want       *model.ShareSettings // nil: refused
	}{
		{offsetResetKey, "earliest", &model.ShareSettings{FromEarliest: true}},
		{offsetResetKey, "by_duration:P1DT2H3M4.5S", &model.ShareSettings{StartAge: 26*time.Hour + 184500*time.Millisecond}},
		{offsetResetKey, "by_duration:pt0s", &model.ShareSettings{StartAge: 1}},
		{offsetResetKey, "by_duration:PT", nil},
		{offsetResetKey, "by_duration:-PT1H", nil},
		{offsetResetKey, "by_duration:", nil},
		{offsetResetKey, "none", nil},
		{lockDurationKey, " 15000 ", &model.ShareSettings{AckDeadline: 15 * time.Second}},
		{deliveryLimitKey, "11", nil},
		{deadLetterKey, "dlq.t", &model.ShareSettings{DeadLetterTopic: "dlq.t"}},
		{deadLetterKey, "no topic", nil},
		{copyRecordKey, "false", nil},
		{shareHeartbeatKey, "45000", nil},
		{"streams.num.standby.replicas", "1", nil},
	} {
		got, err := PlanGroupConfig(&call.GroupConfigResult{}, []ConfigChange{{Name: c.key, Value: c.value}}, false)
		if (err != nil) != (c.want == nil) || (err == nil && got.Config.Share != *c.want) {
			t.Errorf("%s=%s: got %+v, %v", c.key, c.value, got, err)
		}
	}
}

func TestOnlyKeysThatChangeReachTheSubscriptions(t *testing.T) {
	current := &call.GroupConfigResult{}
	current.Config.Values = model.Labels{{Key: lockDurationKey, Value: "2000"}}
	unset := []ConfigChange{{Name: deadLetterKey, Op: DeleteConfig}}
	if got, _ := PlanGroupConfig(current, unset, false); got.ChangesSubscriptions() {
		t.Errorf("deleting a key that is not set gave %+v", got)
	}
	if got, _ := PlanGroupConfig(current, nil, true); !got.SetsAckDeadline || got.SetsDeadLetterTopic {
		t.Errorf("replacing the configuration gave %+v", got)
	}
}
