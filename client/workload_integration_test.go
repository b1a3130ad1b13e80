//go:build integration

package client_test

import "testing"

func TestIntegrationSeededWorkloads(t *testing.T) { runWorkloads(t, 9, 72, 2000) }

func TestIntegrationLargeSeededWorkloads(t *testing.T) { runWorkloads(t, 72, 81, 20_000) }
