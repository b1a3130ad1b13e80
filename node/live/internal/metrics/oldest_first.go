package metrics

import (
	"slices"
	"sync"
	"time"
)

// MaxResultAge ends the use of a result that no request has renewed.
const MaxResultAge = 5 * time.Minute

// OldestFirst renews the results of more items than one request has time for, so that successive requests reach all.
type OldestFirst struct {
	Workers, PerCall int
	AskedAt          func(item int) time.Time
	IsOver           func() bool // no call starts afterwards
}

// Renew reorders the items, passes them to concurrent calls, and waits for those.
func (o OldestFirst) Renew(items []int, renew func(items []int)) {
	slices.SortStableFunc(items, func(a, b int) int { return o.AskedAt(a).Compare(o.AskedAt(b)) })
	var calls sync.WaitGroup
	slots := make(chan struct{}, o.Workers)
	for chunk := range slices.Chunk(items, o.PerCall) {
		slots <- struct{}{}
		if o.IsOver() {
			break
		}
		calls.Go(func() {
			renew(chunk)
			<-slots
		})
	}
	calls.Wait()
}
