package node_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This cluster compresses no chunks, so every gap in the offsets costs a batch header.
func TestTheStatusShowsADeletionAfterCompactionHasEnlargedATopic(t *testing.T) {
	const warning = "compaction has enlarged"
	for name, tc := range map[string]struct {
		gaps  bool
		limit uint64
		warns bool
	}{
		"enlarged beyond the limit":  {gaps: true, limit: 14000, warns: true},
		"enlarged within the limit":  {gaps: true, limit: 50000},
		"too large before it shrank": {limit: 1000},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 1, core.Limits{SegmentBytes: 16 << 10})
			c.createTopic("orders", 1, 1)
			publish := &call.Publish{Topic: "orders"}
			for i := range 400 {
				key := strconv.Itoa(i)
				if (tc.gaps && i%2 == 1) || (!tc.gaps && i < 100) {
					key = "r"
				}
				publish.Messages = append(publish.Messages, batch.Message{Key: []byte(key), Payload: []byte("v")})
			}
			must[*call.PublishResult](t)(c.call("n1", publish))
			update := &call.UpdateTopic{Name: "orders", Settings: model.TopicSettings{RetentionBytes: tc.limit}}
			cleanup := model.Cleanup{Policy: model.CleanupCompactDelete, MaxLag: time.Second}
			must[*call.Done](t)(c.call("n1",
				&call.Admin{Request: &call.WithOptions{Request: update, Options: call.Options{Cleanup: cleanup}}}))
			c.pass(10 * time.Second)

			p := must[*call.GetTopicResult](t)(c.call("n1", &call.GetTopic{Name: "orders"})).Partitions[0]
			shown := strings.Contains(strings.Join(p.Warnings, ""), warning)
			deleted := p.LogStart > 0
			if p.Compaction.End != 400 || deleted != (tc.limit < 50000) || shown != tc.warns || c.noted(warning) != tc.warns {
				t.Errorf("the status is %+v, %+v; the log has %q", p, p.Compaction, c.notes)
			}
		})
	}
}
