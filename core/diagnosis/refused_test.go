package diagnosis

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

func TestARefusalExplainsOnlyAMissingConsumer(t *testing.T) {
	missing := Diagnosis{Cause: NoConsumer, Alarm: true}
	for name, c := range map[string]struct {
		before  Diagnosis
		members int
		age     time.Duration
		want    Cause
	}{
		"no consumer":     {before: missing, age: time.Minute, want: Refused},
		"no backlog":      {before: Diagnosis{Cause: OK}, age: time.Minute, want: Refused},
		"used since":      {before: missing, age: time.Hour, want: NoConsumer},
		"others are read": {before: Diagnosis{Cause: OK}, members: 1, want: OK},
		"paused":          {before: Diagnosis{Cause: Paused}, want: Paused},
	} {
		const unattendedFor = 10 * time.Minute
		s := &call.GetSubscriptionResult{}
		s.Description.Members = make([]call.MemberState, c.members)
		s.Description.Health = call.Health{Now: 1, UnattendedFor: unattendedFor}
		g := &call.GroupDescription{Members: make([]call.GroupMember, c.members), Partitions: make([]call.GroupPartition, 1)}
		g.Partitions[0].Progress.UnattendedFor = unattendedFor
		r := Refusal{Reason: "why", Age: c.age}
		for _, got := range []Diagnosis{r.AmendSubscription(c.before, s), r.AmendGroup(c.before, g)} {
			if got.Cause != c.want || got.Alarm != c.before.Alarm {
				t.Errorf("%s: got %+v, want the cause %s", name, got, c.want)
			}
		}
	}
}
