package services

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
)

func newLog() (*RefusalLog, *strings.Builder) {
	var out strings.Builder
	return NewRefusalLog("n1", slog.New(slog.NewTextHandler(&out, nil))), &out
}

func TestARepeatedRefusalIsLoggedOnceAMinuteAndThenForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, out := newLog()
		for range 61 {
			l.Record("refused", RefusalCause{Reason: "why", Group: "g"}, call.ClientInfo{})
			time.Sleep(time.Second)
		}
		if text := out.String(); strings.Count(text, "\n") != 2 || !strings.HasSuffix(text, "group=g suppressed=59\n") {
			t.Errorf("the log is:\n%s", text)
		}
		if list := l.List(); len(list) != 1 || list[0].GetCount() != 61 || list[0].GetAge().AsDuration() != time.Second {
			t.Errorf("the list is %v", list)
		}
		time.Sleep(keepFor)
		if list := l.List(); len(list) != 0 {
			t.Errorf("after an hour, the list is %v", list)
		}
	})
}

func TestAFloodIsBoundedAndHidesNoOtherPrincipal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, out := newLog()
		l.Record("refused", RefusalCause{Group: "before"}, call.ClientInfo{Principal: "a"})
		for i := range 2 * maxEntries {
			time.Sleep(time.Millisecond)
			l.Record("refused", RefusalCause{Group: fmt.Sprint(i)}, call.ClientInfo{Principal: "flood"})
		}
		l.Record("refused", RefusalCause{Group: "after"}, call.ClientInfo{Principal: "b"})
		if len(refusalsOfGroup(l.List(), "before")) != 1 || !strings.Contains(out.String(), "group=after") {
			t.Error("the flood has displaced another principal")
		}
		for i := range 2 * maxEntries {
			l.Record("refused", RefusalCause{}, call.ClientInfo{Principal: fmt.Sprint(i)})
		}
		if entries, lines := len(l.List()), strings.Count(out.String(), "\n"); entries != maxEntries || lines != maxLines {
			t.Errorf("there are %d entries and %d lines", entries, lines)
		}
	})
}

func TestTextsAreShortAndPrintable(t *testing.T) {
	l, _ := newLog()
	bad := strings.Repeat("\x1b[2J\n\xff\u202e", 10_000)
	l.Record("refused", RefusalCause{Reason: `no such name; did you mean "hidden"?`, Group: bad},
		call.ClientInfo{Version: bad})
	r := refusalsOfGroup(l.List(), bad)[0]
	for _, text := range []string{r.GetGroup(), r.GetClientVersion()} {
		isPrintable := utf8.ValidString(text) && !strings.ContainsAny(text, "\x1b\n\u202e")
		if len(text) > maxTextBytes+len("[...]") || !isPrintable {
			t.Errorf("the log keeps %q", text)
		}
	}
	if r.GetReason() != "no such name" {
		t.Errorf("the reason is %q", r.GetReason())
	}
}

func TestCallersShareOneRequestToThePeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var peers refusalPeers
		var fetches uint64
		fetch := func() []*tapedeckv1.ConsumerRefusal {
			time.Sleep(time.Second)
			fetches++
			return []*tapedeckv1.ConsumerRefusal{{Count: fetches}}
		}
		impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if list := peers.List(impatient, fetch); list != nil {
			t.Errorf("a caller that could not wait got %v", list)
		}
		for _, want := range []uint64{1, 1, 2} {
			if got := peers.List(t.Context(), fetch)[0].GetCount(); got != want {
				t.Errorf("got the result of request %d, want %d", got, want)
			}
			time.Sleep(reuseFor / 2)
		}
	})
}
