package main

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/sim"
)

func TestSweepPrintsTheHashOfEachSeed(t *testing.T) {
	c := sweepCommand{seedFlags: seedFlags{NoContracts: true}, Hashes: true, Workers: 1}
	var got, want strings.Builder
	c.sweep(&output{Writer: &got, stderr: io.Discard}, 1, 2)
	for seed := uint64(1); seed <= 2; seed++ {
		fmt.Fprintf(&want, "hash      %d %016x\n", seed, sim.Run(c.draw(seed), nil).Hash)
	}
	if got.String() != want.String() {
		t.Errorf("got:\n%swant:\n%s", &got, &want)
	}
}
