package main

import (
	"github.com/alecthomas/kong"

	commandline "github.com/tapedeck/tapedeck/cmd/internal/cli"
)

const helpExample = `Examples:

	tapedeck-sim exec --seeds 1..20 -- pytest -q
	tapedeck-sim run --seed 7`

var commandGroups = []commandline.CommandGroup{
	{Title: "Test your application", Commands: []string{"test", "exec"}},
	{Title: "Simulate a cluster", Commands: []string{"run", "sweep", "scenario", "shrink"}},
	{Title: "Check another system", Commands: []string{"check", "draw"}},
	{Title: "Develop Tapedeck", Commands: []string{"points", "bugs", "blind", "bench"}},
	{Title: "Other", Commands: []string{"completion", "version"}},
}

// helpTexts holds the help that is too long for a struct tag. A tag refers to an entry as ${name}.
var helpTexts = kong.Vars{
	"events_help": "Print every event in a range of virtual time, such as 12s..12.5s. With --html, the " +
		"page shows this range in detail.",
	"journal_help": "Journal engine: seed, simulated, own or tidwall (the last two write temporary files). " +
		"With seed, runs use simulated, and sweep repeats every tenth seed on own or tidwall.",
	"suite_help": "Part of each seed to run: faults (clients under random faults), model (generated requests against " +
		"the reference model), progress (workers under drawn events), contracts (scripts with exact responses) or all.",
	"test_seeds_help": "Range of seeds to run after the package's testdata/*.faults (default: " + defaultSeeds +
		"). A single seed runs alone, and writes its timeline even if it passes.",
	"test_out_help": "Directory for fault files, timelines and logs (default: TAPEDECK_ARTIFACTS, or the " +
		"temporary directory).",
	"exec_command_help": "Test command and its arguments, after --. It finds the nodes in TAPEDECK_SERVER, " +
		"KAFKA_BOOTSTRAP_SERVERS and PUBSUB_EMULATOR_HOST, and fails the seed with any exit status but 0.",
	"exec_app_help": "Shell command of a service that runs beside the test, and that faults kill, for example " +
		"between a delivery and its commit. It restarts after any exit. Repeatable. Needs Linux.",
	"exec_subscription_help": "Subscriptions to create first. TOPIC can be a Pub/Sub name, as in " +
		"projects/shop/topics/orders/mail.",
	"exec_faults_help": "Kinds of faults, such as 'node crash,lost acks' (default: all).",
	"exec_manual_help": "Inject no faults until the test posts to $TAPEDECK_SIM_CONTROL/faults/start.",
	"run_tape_help":    "File of recorded decisions to run (docs/internals/simulator.md); - for standard input.",
}

var commandExamples = map[string][]string{
	"run":   {"tapedeck-sim run --seed 7 --html run.html"},
	"sweep": {"tapedeck-sim sweep --seeds 1..100"},
	"test":  {"tapedeck-sim test ./billing --seeds 1..500 --first"},
	"exec":  {"tapedeck-sim exec --seeds 1..5 --topic payments:2 --app ./service -- pytest"},
}
