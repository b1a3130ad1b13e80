package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestMovedFilesStayExempt(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("git is not installed")
	}
	t.Chdir(t.TempDir())
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	run := func(commands ...string) {
		for _, command := range commands {
			if _, err := git(strings.Fields("-c user.name=test -c user.email=test@example.com " + command)...); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, name := range []string{"edited.go", "moved.go", "staged.go"} {
		write(t, name, "// "+name)
	}
	run("init -q", "add .", "commit -qm release", "tag release", "mv moved.go rewritten.go", "commit -qm move")
	for _, name := range []string{"edited.go", "rewritten.go", "moved.go", "dir/added_test.go", "notes.txt"} {
		write(t, name, "new contents of "+name)
	}
	run("add .", "commit -qm edit", "mv staged.go dir/staged.go")
	write(t, "untracked.go", "")
	files, exempt, err := goFiles("release", nil)
	got := slices.DeleteFunc(files, func(file string) bool { return slices.Contains(exempt, file) })
	if want := []string{"dir/added_test.go", "moved.go", "untracked.go"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestEveryFileGetsAJob(t *testing.T) {
	t.Chdir(t.TempDir())
	files := []string{"a.go", "slow_test.go", "a_js.go", "generate.go", "nested/pkg/b.go"}
	for i, tag := range []string{"go1.1", "integration", "js", "ignore", "go1.1"} {
		write(t, files[i], "//go:build "+tag+"\n\npackage a\n")
	}
	write(t, "nested/go.mod", "")
	write(t, "old_js.go", "package a\n")
	jobs, err := plan(append(files, "old_js.go"), []string{"a.go", "old_js.go"})
	var got []string
	for _, j := range jobs {
		got = append(got, fmt.Sprintf("%s %v js=%v alone=%v", j.module, j.files, j.goos == "js", j.standalone))
	}
	want := []string{
		". [a.go slow_test.go] js=false alone=false", ". [a_js.go] js=true alone=false",
		". [generate.go] js=false alone=true", "nested [nested/pkg/b.go] js=false alone=false",
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestOnlyCompileErrorsAndStructureCountInExemptFiles(t *testing.T) {
	j := job{files: []string{"new.go", "old.go"}}
	got, err := j.findings("/repo", []byte(`{"Issues": [
		{"FromLinter": "errcheck", "Text": "a", "Pos": {"Filename": "/repo/old.go"}},
		{"FromLinter": "errcheck", "Text": "b", "Pos": {"Filename": "/repo/new.go"}},
		{"FromLinter": "typecheck", "Text": "c", "Pos": {"Filename": "/repo/old.go"}},
		{"FromLinter": "lll", "Text": "d", "Pos": {"Filename": "/repo/old.go"}}]}`), []string{"old.go"})
	want := []string{"new.go:0:0: b (errcheck)", "old.go:0:0: c (typecheck)", "old.go:0:0: d (lll)"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestCheckoutsShareNoCache(t *testing.T) {
	// Like golangci-lint, this linter answers from its cache with the path that it saw first.
	linter := filepath.Join(t.TempDir(), "linter")
	write(t, linter, `#!/bin/sh
mkdir -p "$GOLANGCI_LINT_CACHE"
report=$GOLANGCI_LINT_CACHE/report
test -f "$report" || printf '{"Issues":[{"Pos":{"Filename":"%s/a.go"}}]}' "$PWD" >"$report"
cat "$report"
`)
	if err := os.Chmod(linter, 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("GOLANGCI_LINT_CACHE", t.TempDir())
	for checkout := range 2 {
		t.Chdir(t.TempDir())
		j := job{module: ".", files: []string{"a.go"}}
		if findings, err := j.run(linter, nil); err != nil || len(findings) != 1 {
			t.Errorf("checkout %d: got %q, %v; want one finding", checkout, findings, err)
		}
	}
}
