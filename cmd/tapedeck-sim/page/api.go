// Package page writes a simulated run as one self-contained HTML page.
package page

import (
	"io"

	"github.com/tapedeck/tapedeck/internal/testkit/viewer"
	"github.com/tapedeck/tapedeck/sim"
)

// Run is what a page shows.
type Run viewer.Run

// Write writes the page.
func Write(w io.Writer, r Run) error { return viewer.Write(w, viewer.Run(r)) }

// Simulate runs a simulation and records it for a page.
func Simulate(title string, options sim.Options) (Run, sim.Result) {
	run, result := viewer.Simulate(title, options)
	return Run(run), result
}

// Replay runs the text of a scenario and records it for a page. An error means that the text is invalid.
func Replay(title, text string) (Run, sim.Scenario, error) {
	run, scenario, err := viewer.Replay(title, text)
	return Run(run), scenario, err
}
