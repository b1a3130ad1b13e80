//go:build integration

package main

import (
	"testing"
	"time"
)

func TestIntegrationTiering(t *testing.T) {
	t.Chdir("../..")
	err := run(t.Context(), options{scenario: "tiering", nodes: 3, seed: 2, bytes: 64 << 20, outage: 5 * time.Second,
		bin: "bin/tapedeck"})
	if err != nil {
		t.Fatal(err)
	}
}
