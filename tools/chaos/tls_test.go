//go:build integration

package main

import "testing"

func TestIntegrationMoveToTLS(t *testing.T) {
	err := run(t.Context(), options{scenario: "tls", nodes: 3, seed: 3, rate: 600, bin: "../../bin/tapedeck"})
	if err != nil {
		t.Fatal(err)
	}
}
