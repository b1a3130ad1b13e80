package main

import (
	"fmt"
	"go/build"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// git runs a command whose output is separated by NUL bytes.
func git(args ...string) ([]string, error) {
	cmd := exec.Command("git", args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("git %s: %w", strings.Join(args, " "), err)
	}
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 || r == '\n' }), nil
}

// goFiles lists the Go files under paths, tracked or not. old has the present names of the commit's files.
func goFiles(commit string, paths []string) (files, old []string, err error) {
	old, err = git("ls-tree", "-rz", "--name-only", commit)
	if err != nil {
		return nil, nil, err
	}
	// Renames are followed commit by commit, so later edits do not hide a move.
	for _, command := range [][]string{
		{"log", "--reverse", "--topo-order", "--format=", commit + "..HEAD"}, {"diff", "HEAD"},
	} {
		renames, err := git(append(command, "-z", "--find-renames", "--diff-filter=R", "--name-status")...)
		if err != nil {
			return nil, nil, err
		}
		for rename := range slices.Chunk(renames, 3) { // status, from, to
			if i := slices.Index(old, rename[1]); i >= 0 {
				old[i] = rename[2]
			}
		}
	}
	list := []string{"ls-files", "-z", "--cached", "--others", "--exclude-standard", "--error-unmatch", "--"}
	files, err = git(append(list, paths...)...)
	slices.Sort(files)
	return slices.DeleteFunc(files, func(file string) bool {
		_, err := os.Stat(file)
		return filepath.Ext(file) != ".go" || os.IsNotExist(err)
	}), old, err
}

// target is a build configuration.
type target struct{ goos, goarch, tag string }

// targets are tried in order. A file is linted for the first one that builds it.
var targets = []target{
	{runtime.GOOS, runtime.GOARCH, "integration"},
	{runtime.GOOS, runtime.GOARCH, "race"},
	{"linux", "amd64", "integration"},
	{"darwin", "arm64", "integration"},
	{"js", "wasm", "integration"},
	{"windows", "amd64", "integration"},
}

// job is one run of golangci-lint.
type job struct {
	target
	module     string // the directory with go.mod
	files      []string
	standalone bool // one file that no target builds, such as a program tagged "ignore"
}

// plan assigns every file to a job, except the exempt ones that only another platform builds.
func plan(files, exempt []string) (jobs []*job, err error) {
	for _, file := range files {
		own, err := jobFor(file)
		if err != nil {
			return nil, err
		}
		if own.target != targets[0] && slices.Contains(exempt, file) {
			continue
		}
		i := slices.IndexFunc(jobs, func(j *job) bool {
			return j.target == own.target && j.module == own.module && !j.standalone && !own.standalone
		})
		if i < 0 {
			jobs = append(jobs, own)
		} else {
			jobs[i].files = append(jobs[i].files, file)
		}
	}
	return jobs, nil
}

func jobFor(file string) (*job, error) {
	j := &job{target: targets[0], module: filepath.Dir(file), files: []string{file}}
	for ; j.module != "."; j.module = filepath.Dir(j.module) {
		if _, err := os.Stat(filepath.Join(j.module, "go.mod")); err == nil {
			break
		}
	}
	for _, t := range targets {
		config := build.Default
		config.GOOS, config.GOARCH, config.BuildTags = t.goos, t.goarch, []string{t.tag}
		if ok, err := config.MatchFile(filepath.Split(file)); ok || err != nil {
			j.target = t
			return j, err
		}
	}
	j.standalone = true
	return j, nil
}
