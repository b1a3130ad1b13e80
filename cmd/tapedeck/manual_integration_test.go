//go:build integration

package main

import (
	"strings"
	"testing"
)

// The Python example needs python3 with the venv module, and downloads its packages.
func TestIntegrationPythonExample(t *testing.T) {
	server := startTestCluster(t, 3, "").Nodes[0].URL()
	out := runExamples(t, manualPage(t, "docs/guides/http.md", "gRPC with Python"), server)
	if !strings.Contains(out, "lag 0\n") {
		t.Errorf("the example did not consume its messages:\n%s", out)
	}
}
