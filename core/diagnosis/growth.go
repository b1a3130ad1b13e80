package diagnosis

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

// This file decides whether the backlog keeps growing, for subscriptions and groups alike.

// rate sums the counts of several partitions.
type rate struct {
	perSecond float64
	window    time.Duration // the longest; 0: nothing is measured
}

func (r *rate) add(a call.Advance) {
	if a.Window > 0 {
		r.perSecond += float64(a.Count) / a.Window.Seconds()
		r.window = max(r.window, a.Window)
	}
}

// margin is the rate of one message, which chance can put inside or outside the window.
func (r rate) margin() float64 { return 1 / r.window.Seconds() }

func (r rate) exceeds(perSecond float64) bool {
	return r.window > 0 && r.perSecond-r.margin() > perSecond
}

// flow describes the partitions that are behind.
type flow struct {
	partitions int
	age        time.Duration // of the oldest message that could be handled now
	queuedFor  time.Duration // the same, less the time that its job or a single long one explains

	backlog                    uint64 // of the partitions that have rates
	handled, published         rate   // lately; see call.PublishWindow
	longHandled, longPublished rate   // for up to call.LongWindow
}

func (f *flow) addRates(backlog uint64, handled, published, longHandled, longPublished call.Advance) {
	if handled.Window == 0 || published.Window == 0 {
		return
	}
	f.backlog += backlog
	f.handled.add(handled)
	f.published.add(published)
	if longPublished.Window > 0 {
		f.longHandled.add(longHandled)
		f.longPublished.add(longPublished)
	}
}

// handledPerSecond takes the precision of the long window for jobs that complete too rarely for the short one.
func (f *flow) handledPerSecond() float64 {
	short := f.handled
	if short.perSecond >= call.MinMessages*short.margin() || f.longHandled.window == 0 {
		return short.perSecond
	}
	return min(max(f.longHandled.perSecond, short.perSecond-short.margin()), short.perSecond+short.margin())
}

// keepsGrowing reports whether messages queue, and their number has grown by more than chance and still does.
func (f *flow) keepsGrowing() bool {
	if f.queuedFor < call.AlarmAfter || f.backlog < call.MinMessages {
		return false
	}
	growsFast := (f.published.perSecond-f.handled.perSecond)*f.handled.window.Seconds() >= call.MinMessages
	// Only the long window shows a small deficit. But it may also contain a burst that the consumers are working off.
	isSteady := 2*f.published.perSecond*f.age.Seconds() >= float64(f.backlog)
	growsSlowly := isSteady && f.longPublished.exceeds(f.longHandled.perSecond)
	return (growsFast || growsSlowly) && f.published.exceeds(f.handledPerSecond())
}

// describe returns TooSlow or Behind, or nil if no partition is behind. verb is what consumers do, such as "acked".
func (f *flow) describe(backlog, verb string) *Diagnosis {
	if f.partitions == 0 {
		return nil
	}
	d, who := &Diagnosis{Cause: Behind, Duration: f.age}, "The consumers are"
	if f.keepsGrowing() {
		d.Cause, who = TooSlow, "The consumers are too slow,"
	}
	outlook := "; the rates are still being measured"
	if f.backlog > 0 {
		d.Rates = &Rates{Acks: f.handledPerSecond(), Publishes: f.published.perSecond}
		if surplus := d.Rates.Acks - d.Rates.Publishes; surplus > 0 {
			const maxSeconds = 365 * 24 * 60 * 60 // a Duration would overflow
			d.Rates.CatchUpIn = max(time.Second, time.Duration(min(float64(f.backlog)/surplus, maxSeconds)*1e9))
		}
		outlook = ": " + d.Rates.describe(verb)
	}
	d.Summary = fmt.Sprintf("%s %s and %s behind%s.", who, backlog, formatDuration(f.age), outlook)
	return d
}

func (r *Rates) describe(verb string) string {
	text := fmt.Sprintf("%s messages/s are %s and %s published", formatRate(r.Acks), verb, formatRate(r.Publishes))
	if r.CatchUpIn == 0 {
		return text + ", so it does not catch up"
	}
	return text + ", so it catches up in " + formatDuration(r.CatchUpIn)
}
