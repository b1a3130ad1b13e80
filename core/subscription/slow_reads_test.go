package subscription

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestTheStatusShowsAReadThatOutlastsTheSession(t *testing.T) {
	const took = 2 * model.DefaultSessionTimeout
	b := newBench(t, 1)
	waits := func() string { return must[*call.Description](b, &call.Describe{Target: target()}).Cursors[0].Waits }
	pullSlowly := func() {
		granted := b.grant("a", 0)
		b.pass(took)
		delivered := must[*call.Delivered](b, &call.Deliver{Target: target(), Member: "a", Generation: granted.Generation,
			Ranges: []call.Range{span(0, 0, 3)}, ReadTime: took})
		if got := waits(); len(delivered.Ranges) > 0 || !strings.Contains(got, "reading took "+took.String()) {
			t.Fatalf("delivered %v; the status is %q", delivered.Ranges, got)
		}
	}

	pullSlowly()
	b.pass(took + slowReadShownFor + time.Second)
	if got := waits(); got != "" {
		t.Errorf("long after the last pull, the status is %q", got)
	}

	pullSlowly()
	b.pull("a", 0, 3)
	if got := waits(); got != "" {
		t.Errorf("after a delivery, the status is %q", got)
	}
}
