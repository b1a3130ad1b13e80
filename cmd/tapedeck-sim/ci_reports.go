package main

import (
	"errors"

	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/sim"
)

// reportFlags are shared by the commands test and exec.
type reportFlags struct {
	JUnit string `name:"junit" type:"path" placeholder:"FILE" help:"Write a JUnit XML report, with one case per seed."`
	JSON  string `name:"json" type:"path" placeholder:"FILE" help:"Write a JSON report, with one entry per seed."`
}

// withReports runs a sweep, and writes the reports however it ends.
func (f reportFlags) withReports(out *output, sweep func(*ciReport) error) error {
	report, err := startCIReport(f.JUnit, f.JSON)
	if err != nil {
		return err
	}
	if err := sweep(report); err != nil {
		return errors.Join(err, report.Finish(usageExit, "error", err.Error()))
	}
	return report.Finish(out.exit, out.verdictName(), out.verdictName()+"; see the output of tapedeck-sim")
}

// worsenAs is worsen for a run whose verdict has a name of its own.
func (o *output) worsenAs(exit int, verdict string) {
	if rank(exit) > rank(o.exit) {
		o.worsen(exit)
		o.verdict = verdict
	}
}

// verdictName names the worst verdict so far.
func (o *output) verdictName() string {
	switch {
	case o.exit == interruptedExit:
		return appreplay.Interrupted
	case o.verdict != "":
		return o.verdict
	}
	return sim.ExitName(o.exit)
}
