//go:build integration

package main

import (
	"testing"
	"time"
)

// `make test-integration` builds both binaries.
func TestIntegrationRollingUpgrade(t *testing.T) {
	err := run(t.Context(), options{scenario: "upgrade", nodes: 3, seed: 1, rate: 1200, time: 30 * time.Second,
		bin: "../../bin/tapedeck", oldBin: "../../bin/tapedeck-v1"})
	if err != nil {
		t.Fatal(err)
	}
}
