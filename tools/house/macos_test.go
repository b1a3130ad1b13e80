//go:build integration

package house

import "testing"

// TestIntegrationMacOS compiles all dependencies for a second platform, which is too slow for make test.
func TestIntegrationMacOS(t *testing.T) { buildFor(t, "darwin", "arm64", "./...") }
