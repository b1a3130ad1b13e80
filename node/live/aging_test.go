//go:build integration && (linux || darwin)

package live_test

import (
	"flag"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/internal/testkit/churn"
)

// These tests age a cluster by the churn of a large user: 100,000 short-lived clients a day, and 20 deploys a day of
// 25 pods that publish to 100 partitions.

var (
	agingCycles = flag.Int("aging.cycles", 0, "cycles of clients a day, with hourly segments; 0 runs the small version")
	agingOutput = flag.String("aging.output", "", "a directory for each measurement's heap profile, metrics and file list")
	agingLogs   = flag.Bool("aging.logs", false, "print the logs of the aging nodes")
)

const (
	day  = 24 * time.Hour
	week = 7 * day
	year = 365 * day
	// allowedGrowth is the share by which a figure may rise.
	allowedGrowth = 0.2
	podsPerDeploy = 3
	// measuredPeriods is the number of periods before a measurement in which steps are measured.
	measuredPeriods = 3
)

// churnRate is the churn of one period. Each of its rounds publishes to every partition, runs its part of the clients
// and deploys, and skips its part of the time.
type churnRate struct {
	period                  time.Duration
	rounds, cycles, deploys int
	restartEvery            int // periods
}

// rateOr returns the rate that -aging.cycles asks for, or else the small one. Six cycles are a thousandth of the user's
// churn: 102 clients a day, and 48 new pairs of a producer and a partition where the user has 50,000.
func rateOr(small churnRate) churnRate {
	if *agingCycles == 0 {
		return small
	}
	return churnRate{period: day, rounds: 24, cycles: *agingCycles, deploys: max(1, *agingCycles/3), restartEvery: 7}
}

func (r churnRate) times(factor int) churnRate {
	r.cycles *= factor
	r.deploys *= factor
	return r
}

// limits scales the bounded caches and the list of producer names down like the churn. They then fill in as many days
// as the user's do, instead of looking like a leak.
func (r churnRate) limits() core.Limits {
	clientsPerDay := float64(r.cycles*churn.CycleLength) * float64(day) / float64(r.period)
	scale := clientsPerDay / 100_000
	return core.Limits{MaxProducerNames: int(1_000_000 * scale), RecentBytes: int(256 << 20 * scale)}
}

// agingRun is a cluster with its churn.
type agingRun struct {
	*agingCluster
	load    *churn.Load
	periods int // that have passed
}

// runAging calls test in virtual time with a new cluster.
func runAging(t *testing.T, limits core.Limits, test func(*agingRun)) {
	// With one thread, the allocations during a step are its own.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	// Collections empty the pools of buffers, and a step that fills them again would look large.
	defer debug.SetGCPercent(debug.SetGCPercent(2000))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(2 << 30))
	synctest.Test(t, func(t *testing.T) {
		r := &agingRun{agingCluster: startAgingCluster(t, limits)}
		var err error
		r.load, err = churn.Start(t.Context(), r.churn)
		r.require(err)
		test(r)
	})
}

func (r *agingRun) require(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatalf("day %d: %v", r.skipped()/day, err)
	}
}

// ageTo runs the churn until the cluster has an age, and returns its figures.
func (r *agingRun) ageTo(age time.Duration, rate churnRate, label string) []figure {
	for last := int(age / rate.period); r.periods < last; {
		if last-r.periods <= measuredPeriods {
			r.steps.startPeriod()
		}
		r.runPeriod(rate)
		r.periods++
		if r.periods%rate.restartEvery == 0 && r.periods < last {
			r.t.Logf("day %d: restarting a node", r.skipped()/day)
			r.restart(r.periods/rate.restartEvery%2 == 0)
		}
	}
	r.require(r.load.Finish(r.t.Context()))
	return r.measure(label)
}

func (r *agingRun) runPeriod(rate churnRate) {
	ctx := r.t.Context()
	for round := range rate.rounds {
		// The first round gets the remainder, so that a period starts with a deploy.
		part := func(total int) int {
			left := rate.rounds - round
			return total*left/rate.rounds - total*(left-1)/rate.rounds
		}
		for range part(rate.deploys) {
			r.require(r.load.Deploy(ctx, podsPerDeploy))
		}
		r.require(r.load.Publish(ctx))
		r.require(r.load.RunClients(ctx, part(rate.cycles*churn.CycleLength)))
		r.skip(rate.period / time.Duration(rate.rounds))
	}
}

func TestIntegrationAgingByAYear(t *testing.T) {
	rate := rateOr(churnRate{period: year / 25, rounds: 1, cycles: 1, deploys: 1, restartEvery: 8})
	var young, old []figure
	runAging(t, rate.limits(), func(r *agingRun) {
		young = r.ageTo(30*day, rate, "day 30")
		old = r.ageTo(year, rate, "day 365")
		clients, orders := r.load.Counts()
		r.t.Logf("%d short-lived clients; %d orders reached each of the five consumers", clients, orders)
	})
	if t.Failed() {
		return
	}
	printFigures(t, []string{"day 30", "day 365"}, young, old)
	for i, f := range young {
		if !f.isTime && old[i].value > f.value*(1+allowedGrowth) {
			t.Errorf("%s: grew from %.1f on day 30 to %.1f on day 365", f.name, f.value, old[i].value)
		}
	}
}

// Ten times the churn may add ten times as much to a new cluster's figures, plus the allowed growth.
func TestIntegrationAgingByTenTimesTheChurn(t *testing.T) {
	const factor = 10
	rate := rateOr(churnRate{period: week / measuredPeriods, rounds: 1, cycles: 1, deploys: 1, restartEvery: 2})
	var fresh, usual, busy []figure
	runAging(t, rate.limits(), func(r *agingRun) {
		r.steps.startPeriod()
		r.skip(time.Hour)
		fresh = r.measure("new")
	})
	runAging(t, rate.limits(), func(r *agingRun) { usual = r.ageTo(week, rate, "a week") })
	runAging(t, rate.limits(), func(r *agingRun) { busy = r.ageTo(week, rate.times(factor), "a busy week") })
	if t.Failed() {
		return
	}
	printFigures(t, []string{"new", "a week", "ten times the churn"}, fresh, usual, busy)
	for i, f := range fresh {
		fixed := f.value
		if f.isMaximum {
			fixed = 0 // a maximum is no sum of a fixed and a growing part
		}
		linear := fixed + factor*max(0, usual[i].value-fixed)
		if !f.isTime && busy[i].value > linear*(1+allowedGrowth) {
			t.Errorf("%s: %.1f at ten times the churn, but linear growth gives %.1f", f.name, busy[i].value, linear)
		}
	}
}
