//go:build integration

package main

import "testing"

func TestIntegrationSlowLinks(t *testing.T) {
	err := run(t.Context(), options{scenario: "slow-links", nodes: 3, seed: 3, bin: "../../bin/tapedeck"})
	if err != nil {
		t.Fatal(err)
	}
}
