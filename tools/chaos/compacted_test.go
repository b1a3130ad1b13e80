//go:build integration

package main

import "testing"

func TestIntegrationCompacted(t *testing.T) {
	t.Chdir("../..")
	o := options{scenario: "compacted", nodes: 3, seed: 1, messages: 50_000, keys: 1000, bin: "bin/tapedeck"}
	if err := run(t.Context(), o); err != nil {
		t.Fatal(err)
	}
}
