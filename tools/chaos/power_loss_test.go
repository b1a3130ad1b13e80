//go:build integration

package main

import (
	"errors"
	"testing"
	"time"
)

func TestIntegrationPowerLoss(t *testing.T) {
	err := run(t.Context(), options{scenario: "power-loss", nodes: 3, seed: 1, rate: 1200, time: 4 * time.Second,
		losses: 2, bin: "../../bin/tapedeck"})
	if errors.Is(err, errSkipped) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
}
