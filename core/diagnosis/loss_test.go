package diagnosis

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

func TestAnotherAlarmMentionsALoss(t *testing.T) {
	s := newSample()
	s.Description.Unhandled.Losses = call.LostMessages{Count: 7}
	if d := WithPush(&s.GetSubscriptionResult, "the URL is not allowed"); d.Cause != Blocked ||
		!strings.Contains(d.Summary, "7 messages") {
		t.Errorf("got %+v", d)
	}
}

func TestALossIsAnAlarmForAnHour(t *testing.T) {
	for _, ago := range []time.Duration{0, call.MaxExcuse - time.Second, call.MaxExcuse} {
		losses := call.LostMessages{Count: 7, AtMost: true, LastAgo: ago}
		working, paused := newSample(), newSample()
		working.Description.Unhandled.Losses = losses
		paused.Description.Unhandled.Losses = losses
		paused.Description.Health.Pause.Paused = true
		for name, d := range map[string]Diagnosis{
			"working": Of(&working.GetSubscriptionResult),
			"paused":  Of(&paused.GetSubscriptionResult),
			"group":   OfGroup(&call.GroupDescription{Health: call.GroupHealth{Now: now}, Losses: losses}),
		} {
			isReported := d.Cause == Lost && d.Alarm && strings.Contains(d.Summary, "at most 7 messages")
			if isReported != (ago < call.MaxExcuse) {
				t.Errorf("%s, %v after a loss: %+v", name, ago, d)
			}
		}
	}
}
