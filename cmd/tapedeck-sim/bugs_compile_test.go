//go:build integration

package main

import "testing"

func TestIntegrationBugsCompile(t *testing.T) { applyBugs(t, true) }
