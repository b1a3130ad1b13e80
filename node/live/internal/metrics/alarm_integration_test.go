//go:build integration

package metrics_test

import (
	"slices"
	"testing"
)

// TestIntegrationAlarmTable logs the time until each alarm.
func TestIntegrationAlarmTable(t *testing.T) {
	runWorkloads(t, hour, slices.Concat(quietQueues(), healthyWorkloads(), incidents()))
}
