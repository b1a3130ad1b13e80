package main

import (
	"fmt"
	"os"
	"runtime"
	"runtime/pprof"
	"time"

	"github.com/tapedeck/tapedeck/sim"
)

// benchCommand prints what the simulator costs. It counts processor time, so that
// what else the machine does matters little.
type benchCommand struct {
	Seeds   string        `default:"1..60" placeholder:"FROM..TO" help:"Range of seeds to run sequentially."`
	Light   time.Duration `default:"30m" help:"Virtual duration of the light-load run."`
	Profile string        `type:"path" placeholder:"FILE" help:"Write a CPU profile to this file."`
}

// Run implements the command.
func (c *benchCommand) Run(out *output) (err error) {
	from, to, err := parseSeeds(c.Seeds)
	if err != nil {
		return err
	}
	if c.Profile != "" {
		f, err := os.Create(c.Profile)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()
		if err := pprof.StartCPUProfile(f); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	t := newTally()
	began, made := cpuTime(), mallocs()
	for seed := from; seed <= to; seed++ {
		r := sim.Run(sim.FromSeed(seed), nil)
		out.worsen(r.Exit)
		t.add(seed, r)
	}
	core, made := (cpuTime() - began).Seconds(), mallocs()-made
	fmt.Fprintf(out, "seeds     %d: %d events in %.2f core-seconds: %.0f events per core-second, %.3f core-seconds\n",
		t.seeds, t.events, core, float64(t.events)/core, core/float64(t.seeds))
	fmt.Fprintf(out, "          a seed; %.0f virtual seconds, %.0f times processor time; %.2f allocations an event\n",
		t.virtual.Seconds(), t.virtual.Seconds()/core, float64(made)/float64(t.events))
	t.printFaultTime(out, core)
	began = cpuTime()
	r := sim.Run(sim.Light(c.Light), nil)
	out.worsen(r.Exit)
	core = (cpuTime() - began).Seconds()
	fmt.Fprintf(out, "light     three nodes, four partitions, 5 publishes/s: %d events, %.0f virtual seconds in %.2f\n"+
		"          core-seconds: %.0f times processor time\n", r.Events, r.Virtual.Seconds(), core, r.Virtual.Seconds()/core)
	fmt.Fprintf(out, "version   %s\n", version())
	return nil
}

// mallocs is how many pieces of memory this process has allocated.
func mallocs() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.Mallocs
}
