//go:build js

// Command wasm is the playground's simulator. It reads one request from the JavaScript global
// tapedeckRequest, runs it, and stores the response in tapedeckResponse. Both are JSON; see ../src/protocol.ts.
package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall/js"

	"github.com/tapedeck/tapedeck/internal/testkit/viewer"
	"github.com/tapedeck/tapedeck/sim"
)

type request struct {
	Seed     *uint64 `json:"seed,string"`
	Scenario string  `json:"scenario"`
}

type response struct {
	Error       string   `json:"error,omitempty"`
	Verdict     string   `json:"verdict"`
	Checked     bool     `json:"checked"`
	Hash        string   `json:"hash"`
	Seconds     float64  `json:"seconds"`
	Page        string   `json:"page"`
	Scenario    string   `json:"scenario"`
	Differences []string `json:"differences,omitempty"`
}

func main() {
	res, err := simulate(js.Global().Get("tapedeckRequest").String())
	if err != nil {
		res.Error = err.Error()
	}
	text, _ := json.Marshal(res) // strings and finite numbers cannot fail
	js.Global().Set("tapedeckResponse", string(text))
}

func simulate(input string) (res response, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the simulator crashed: %v", p)
		}
	}()
	var req request
	if err := json.Unmarshal([]byte(input), &req); err != nil {
		return res, err
	}
	if req.Seed == nil {
		run, result, err := viewer.Replay("Scenario", req.Scenario)
		if err != nil {
			return res, err
		}
		return respond(run, result.Hash, result.Rewritten, result.Differences)
	}
	options := sim.FromSeed(*req.Seed)
	run, result := viewer.Simulate(fmt.Sprint("Seed ", *req.Seed), options)
	plan := sim.Plan(options, result.Strikes)
	return respond(run, result.Hash, fmt.Sprintf("# The workload and faults of seed %d.\n%s\nverdict\n----\npassed\n",
		*req.Seed, strings.Join(plan.Scenario(), "\n")), nil)
}

func respond(run viewer.Run, hash uint64, scenario string, differences []string) (response, error) {
	var html strings.Builder
	err := viewer.Write(&html, run)
	return response{
		Verdict: sim.ExitName(run.Exit), Checked: len(run.Report.Verdicts) > 0, Hash: fmt.Sprintf("%016x", hash),
		Seconds: run.Film.End.Seconds(), Page: html.String(), Scenario: scenario, Differences: differences,
	}, err
}
