package viewer

import "github.com/tapedeck/tapedeck/sim"

// Simulate runs a simulation and records it for a page.
func Simulate(title string, options sim.Options) (Run, sim.Result) {
	film := &sim.Film{}
	r := sim.Watch(options, sim.View{Film: film})
	return Run{Title: title, Options: options.String(), Film: film,
		Exit: r.Exit, Why: r.Why, Broken: r.Broken, Report: r.Report, History: r.History}, r
}

// Replay runs the text of a scenario and records it for a page. An error means that the text is invalid.
func Replay(title, text string) (Run, sim.Scenario, error) {
	film := &sim.Film{}
	r, err := sim.WatchScenario(text, sim.View{Film: film})
	return Run{Title: title, Options: r.Rewritten, Film: film,
		Exit: r.Exit, Why: r.Why, Broken: r.Broken, Report: r.Report, History: r.History}, r, err
}
