package session

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/linkcases"
)

func TestPullSizesFollowTheLink(t *testing.T) {
	for _, series := range linkcases.Load().PullSizes {
		size := newPullSize(4 << 20)
		for i, pull := range series.Pulls {
			restarts := false
			if pull.TimesOut {
				restarts = size.timedOut()
			} else {
				size.received(pull.KiB<<10, time.Duration(pull.Ms)*time.Millisecond)
			}
			if size.limit != pull.NextKiB<<10 || restarts != pull.Restarts {
				t.Errorf("%s, pull %d: limit %d KiB, restarts %t; want %+v", series.Name, i, size.limit>>10, restarts, pull)
			}
		}
	}
}
