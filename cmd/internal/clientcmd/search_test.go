package clientcmd

import (
	"context"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
)

// Partition p has one message every p+1 seconds, and retention deletes the first ten of partition 1.
func fetch(_ context.Context, r client.FetchRequest) (*client.FetchResult, error) {
	if r.Partition == 1 && r.Offset < 10 {
		return nil, &client.Error{Reason: client.ReasonOffsetTooOld, Start: 10}
	}
	var result client.FetchResult
	for o := r.Offset; o < r.Offset+uint64(min(r.MaxMessages, 7)); o++ {
		at := time.Unix(int64(o)*int64(r.Partition+1), 0)
		result.Messages = append(result.Messages, &client.Message{Partition: r.Partition, Offset: o, AppendTime: at})
	}
	return &result, nil
}

func TestEverythingBeforeReachedWasRead(t *testing.T) {
	s := searchScanner{Fetch: fetch,
		Ranges: []searchRange{{Partition: 0, To: 100}, {Partition: 1, To: 50}, {Partition: 2}}}
	for {
		reached := s.Reached()
		m, err := s.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		} else if m == nil {
			break
		}
		if m.AppendTime.Before(reached) {
			t.Fatalf("%d/%d is from %v, before %v", m.Partition, m.Offset, m.AppendTime, reached)
		}
	}
	if s.Messages != 140 || s.Deleted != 10 || s.Left() != 0 {
		t.Errorf("read %d, deleted %d, left %d; want 140, 10 and 0", s.Messages, s.Deleted, s.Left())
	}
}
