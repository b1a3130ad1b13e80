package services

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestTheSizeLimitShortensTheRetentionThatIsLeft(t *testing.T) {
	const none, week = -1, model.DefaultRetention
	now := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		keep      retentionLimits
		published uint64
		want      time.Duration
	}{
		"no size limit":      {retentionLimits{week, 0}, 0, none},
		"a distant limit":    {retentionLimits{week, 1 << 40}, 0, none},
		"the average rate":   {retentionLimits{week, 450_000}, 0, 15 * time.Minute},
		"a recent burst":     {retentionLimits{week, 450_000}, 900, 30 * time.Second},
		"beyond the limit":   {retentionLimits{week, 300_000}, 0, 0},
		"without time limit": {retentionLimits{model.RetentionForever, 450_000}, 0, 15 * time.Minute},
	} {
		// One message of 100 bytes a second has waited for up to an hour.
		r := &call.GetSubscriptionResult{Partitions: []call.SubscriptionPartition{{HighWatermark: 4000, Bytes: 400_000,
			Lag: 3600, OldestTime: model.Wall(now.Add(-time.Hour).UnixNano()),
			RecentPublishes: call.Advance{Window: 30 * time.Second, Count: c.published}}}}
		got := time.Duration(none)
		described := new(Dispatcher).fromGetSubscription(r, c.keep, now)
		if left := described.GetPartitions()[0].GetSizeRetentionLeft(); left != nil {
			got = left.AsDuration()
		}
		if got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
