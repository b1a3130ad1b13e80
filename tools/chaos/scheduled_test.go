//go:build integration

package main

import "testing"

func TestIntegrationScheduled(t *testing.T) {
	t.Chdir("../..")
	err := run(t.Context(), options{scenario: "scheduled", nodes: 3, seed: 1, messages: 5000, bin: "bin/tapedeck"})
	if err != nil {
		t.Fatal(err)
	}
}
