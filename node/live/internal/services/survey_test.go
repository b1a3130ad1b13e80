package services

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/node/live/internal/metrics"
)

// timedLane has items whose checks take a time, and give the verdict that judge returns.
func timedLane(name string, items int, takes time.Duration, judge func(item int) verdict) *lane {
	l := &lane{workers: 2, perCall: 1, check: func(items []int) []verdict {
		time.Sleep(takes)
		return []verdict{judge(items[0])}
	}}
	for i := range items {
		l.keys = append(l.keys, fmt.Sprint(name, i))
	}
	return l
}

func TestSuccessiveSurveysFindEveryAlarmAndAreNeverComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// A run has time for 4 of the 12 items, of which the first and the last have an alarm.
		lanes := []*lane{timedLane("s", 12, time.Second, func(item int) verdict {
			if item%11 != 0 {
				return verdict{}
			}
			return verdict{alarms: []*tapedeckv1.Alarm{{Subscription: fmt.Sprint(item), Summary: "secret", Advice: "secret"}}}
		})}
		var s survey
		run := func() findings { return s.run("subscription", lanes, time.Now().Add(2*time.Second)) }
		if f := run(); len(f.alarms) != 1 || !strings.Contains(fmt.Sprint(f.unchecked), "no time to check 8 subscriptions") {
			t.Errorf("the first run finds %v", f)
		}
		if f := run(); len(f.alarms) != 1 || strings.Contains(fmt.Sprint(f.alarms), "secret") {
			t.Errorf("the second run, which can be another caller's, finds %v", f)
		}
		want := []string{"The state of 8 subscriptions is up to 4s old."}
		if f := run(); len(f.alarms) != 2 || !slices.Equal(f.unchecked, want) {
			t.Errorf("the third run finds %v", f)
		}
		time.Sleep(metrics.MaxResultAge)
		if f := run(); len(f.alarms) != 1 || !strings.Contains(fmt.Sprint(f.unchecked), "no time to check 8") {
			t.Errorf("a much later run finds %v", f)
		}
	})
}

func TestACoordinatorThatHangsHoldsUpOnlyItsOwnSubscriptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lanes := []*lane{
			timedLane("hung", 10, 2*time.Second, func(int) verdict { return verdict{failure: "it timed out"} }),
			timedLane("fine", 100, time.Millisecond, func(int) verdict { return verdict{alarms: []*tapedeckv1.Alarm{{}}} }),
		}
		f := new(survey).run("subscription", lanes, time.Now().Add(time.Second))
		if len(f.alarms) != 100 || len(f.unchecked) != 2 ||
			f.unchecked[0] != "2 subscriptions could not be checked: it timed out." {
			t.Errorf("got %d alarms, and %q", len(f.alarms), f.unchecked)
		}
	})
}
