//go:build integration

package main

import (
	"testing"

	"github.com/tapedeck/tapedeck/tools/released"
)

// `make test-integration` builds the binaries.
func TestIntegrationRollingUpgrade(t *testing.T) {
	err := run(t.Context(), options{scenario: "upgrade", nodes: 3, seed: 1, rate: 1200, tiered: true, features: true,
		bin: "../../bin/tapedeck", oldBin: "../../bin/tapedeck-" + released.Last().Name()})
	if err != nil {
		t.Fatal(err)
	}
}
