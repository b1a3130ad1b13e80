package engine

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tapedeck/tapedeck/core"
)

func TestHeartbeatsAreRepeatedForALimitedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = 100 * time.Millisecond
		sent := make(chan string, 100)
		r := repeater{send: func(e core.Send) { sent <- string(e.Data[0]) }}
		effect := core.RepeatHeartbeats{Interval: interval, Limit: 4 * interval, Build: func(d time.Duration) []core.Send {
			return []core.Send{{Data: [][]byte{[]byte(d.String())}}}
		}}
		for range 10 { // a loop that is on time
			r.set(effect)
			<-time.After(interval)
		}
		<-time.After(time.Minute)
		r.set(effect)
		r.stop()
		<-time.After(time.Minute)
		var got []string
		for len(sent) > 0 {
			got = append(got, <-sent)
		}
		if want := []string{"150ms", "250ms", "350ms"}; !slices.Equal(got, want) {
			t.Errorf("heartbeats were repeated after %v; want %v", got, want)
		}
		if missed := r.missed.Load(); missed != int64(time.Minute/interval) {
			t.Errorf("a minute without the loop counts as %d missed intervals", missed)
		}
	})
}
