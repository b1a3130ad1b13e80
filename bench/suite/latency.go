package main

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

// Latency limits, in milliseconds at p99.
const (
	publishLimit  = 10
	endToEndLimit = workload.EndToEndLimitMs
)

// series lists the plotted systems. Those that do not fsync before acknowledging are dashed.
var series = []struct{ system, color, dash string }{
	{workload.Tapedeck, "#0072b2", "none"},
	{workload.KafkaFsync, "#d55e00", "none"}, {workload.KafkaDefault, "#d55e00", "6 4"},
	{workload.NATSAlways, "#009e73", "none"}, {workload.NATSDefault, "#009e73", "6 4"},
}

// point is the median result at one offered rate.
type point struct {
	offered float64
	*bench.Figures
}

func (p point) sustained() bool { return p.PerSecond >= 0.95*p.offered }

// curve returns a system's end-to-end results by increasing rate.
func (o *outcome) curve(system string) (points []point) {
	for _, w := range workload.All() {
		if x := o.find(system, w.Name); w.Kind == workload.EndToEnd && x != nil && x.Median.EndToEnd != nil {
			points = append(points, point{w.Rate, &x.Median})
		}
	}
	return points
}

// overloaded reports whether the system fell far behind at some rate, so that higher rates are pointless.
func (o *outcome) overloaded(system string) bool {
	return slices.ContainsFunc(o.curve(system), func(p point) bool {
		return p.offered >= 10_000 && p.PerSecond < 0.8*p.offered
	})
}

// highestRate returns the rate up to which every tested rate was sustained with both p99 latencies
// under their limits.
func highestRate(points []point, publish, endToEnd float64) string {
	highest := "none"
	for _, p := range points {
		if !p.sustained() || ackP99(p.Figures) >= publish || endToEndP99(p.Figures) >= endToEnd {
			break
		}
		highest = fmt.Sprint(p.offered)
	}
	return highest
}

func (o *outcome) limitsTable() table {
	t := table{{"system", fmt.Sprintf("publish p99 under %d ms", publishLimit),
		fmt.Sprintf("end-to-end p99 under %d ms", endToEndLimit), "both"}}
	for _, s := range series {
		if points := o.curve(s.system); len(points) > 0 {
			t.add(label(s.system), highestRate(points, publishLimit, math.Inf(1)),
				highestRate(points, math.Inf(1), endToEndLimit), highestRate(points, publishLimit, endToEndLimit))
		}
	}
	return t
}

// plot draws p99 latency against offered load as SVG.
func (o *outcome) plot() string {
	var b strings.Builder
	b.WriteString(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 900 400" role="img" font-family="sans-serif" ` +
		`font-size="12" text-anchor="middle">` + "\n<title>p99 latency against offered load</title>\n" +
		`<rect width="900" height="400" fill="#fff"/>` + "\n")
	o.plotPanel(&b, 60, "Publish p99 (ms)", ackP99, publishLimit)
	o.plotPanel(&b, 505, "End-to-end p99 (ms)", endToEndP99, endToEndLimit)
	i := -1
	for _, s := range series {
		if len(o.curve(s.system)) > 0 {
			i++
			fmt.Fprintf(&b, `<path d="M%d 380h30" stroke="%s" stroke-width="2" stroke-dasharray="%s"/>`+
				`<text x="%d" y="384" text-anchor="start">%s</text>`+"\n", 90+150*i, s.color, s.dash, 126+150*i, label(s.system))
		}
	}
	return b.String() + "</svg>\n"
}

// plotPanel draws one metric on logarithmic axes: 800 to 100,000 messages/s and 0.5 ms to 5 s.
func (o *outcome) plotPanel(b *strings.Builder, left float64, title string, m metric, limit float64) {
	const width, height, bottom = 375, 280, 315
	position := func(v, low, high float64) float64 { return math.Log(min(max(v, low), high)/low) / math.Log(high/low) }
	x := func(rate float64) float64 { return left + width*position(rate, 800, 100_000) }
	y := func(ms float64) float64 { return bottom - height*position(ms, 0.5, 5000) }
	text := func(x, y float64, s any) { fmt.Fprintf(b, `<text x="%.1f" y="%.1f">%v</text>`+"\n", x, y, s) }
	text(left+width/2, 22, title)
	text(left+width/2, bottom+38, "Offered load (messages/s)")
	for ms := 1.0; ms <= 1000; ms *= 10 {
		color := "#ddd"
		if ms == limit {
			color = "#555"
		}
		fmt.Fprintf(b, `<path d="M%.1f %.1fh%d" stroke="%s"/>`, left, y(ms), width, color)
		text(left-20, y(ms)+4, ms)
	}
	for _, w := range workload.All() {
		if w.Kind == workload.EndToEnd {
			fmt.Fprintf(b, `<path d="M%.1f %dv-%d" stroke="#ddd"/>`, x(w.Rate), bottom, height)
			text(x(w.Rate), bottom+18, fmt.Sprint(w.Rate/1000, "k"))
		}
	}
	for _, s := range slices.Backward(series) {
		var line, markers strings.Builder
		for _, p := range o.curve(s.system) {
			fill := s.color
			if !p.sustained() {
				fill = "#fff"
			}
			fmt.Fprintf(&line, "%.1f,%.1f ", x(p.offered), y(m(p.Figures)))
			fmt.Fprintf(&markers, `<circle cx="%.1f" cy="%.1f" r="3.5" fill="%s"/>`, x(p.offered), y(m(p.Figures)), fill)
		}
		fmt.Fprintf(b, `<g stroke="%s" stroke-width="2"><polyline points="%s" fill="none" stroke-dasharray="%s"/>%s</g>`+"\n",
			s.color, &line, s.dash, &markers)
	}
}
