package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestVersionIgnoresTheCommitOfTheWorkingDirectory(t *testing.T) {
	const otherCommit = "0123456789ab"
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "git"), []byte("#!/bin/sh\necho "+otherCommit+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	if got := version(); strings.Contains(got, otherCommit) {
		t.Errorf("version() = %q, which is git's answer for the working directory", got)
	}
}
