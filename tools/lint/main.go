// Command lint runs golangci-lint on every Go file. Files that a given commit already had, even if they were edited or
// moved, are exempt from all linters but govet and those that check the repository's structure, and from those too if
// only another platform builds them.
//
//	lint [-skip SYSTEMS] GOLANGCI-LINT COMMIT [PATH...]
//
// It runs in the repository's root. Paths limit it to some files or directories.
package main

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

const cacheVariable = "GOLANGCI_LINT_CACHE"

// mandatory are the linters from which no file is exempt.
var mandatory = []string{"depguard", "forbidigo", "godoclint", "govet", "lll"}

func main() {
	log.SetFlags(0)
	log.SetPrefix("lint: ")
	skip := flag.String("skip", "", `skip the files that only these other systems build, such as "darwin js"`)
	flag.Parse()
	if flag.NArg() < 2 {
		log.Fatal("usage: lint [-skip SYSTEMS] GOLANGCI-LINT COMMIT [PATH...]")
	}
	files, exempt, err := goFiles(flag.Arg(1), flag.Args()[2:])
	if err != nil {
		log.Fatal(err)
	}
	jobs, err := plan(files, exempt)
	if err != nil {
		log.Fatal(err)
	}
	total := 0
	for _, j := range jobs {
		if j.goos != runtime.GOOS && slices.Contains(strings.Fields(*skip), j.goos) {
			log.Printf("skipping %d files for %s", len(j.files), j.goos)
			continue
		}
		findings, err := j.run(flag.Arg(0), exempt)
		if err != nil {
			log.Fatal(err)
		}
		for _, finding := range findings {
			fmt.Println(finding)
		}
		total += len(findings)
	}
	log.Printf("%d findings in %d files", total, len(files))
	if total > 0 {
		os.Exit(1)
	}
}

// run lints the job's packages and returns the findings in the job's files.
func (j *job) run(linter string, exempt []string) ([]string, error) {
	root, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	args := []string{
		"run", "--config", filepath.Join(root, ".golangci.yml"), "--build-tags", j.tag, "--path-mode", "abs",
		"--output.json.path", "stdout", "--show-stats=false", "--issues-exit-code", "0",
	}
	// Most jobs for another platform have no tests, and need not compile those of their packages.
	isTest := func(file string) bool { return strings.HasSuffix(file, "_test.go") }
	args = append(args, "--tests="+strconv.FormatBool(slices.ContainsFunc(j.files, isTest)))
	for _, file := range j.files {
		if !j.standalone {
			file = filepath.Dir(file)
		}
		if target := filepath.Join(root, file); !slices.Contains(args, target) {
			args = append(args, target)
		}
	}
	cmd := exec.Command(linter, args...)
	cmd.Dir, cmd.Stderr = j.module, os.Stderr
	// The linter analyzes every dependency, and collects garbage for much of that time. The user's settings win.
	collector := []string{"GOGC=400", "GOMEMLIMIT=4GiB"}
	required := []string{"GOOS=" + j.goos, "GOARCH=" + j.goarch, cacheVariable + "=" + cacheDir(root)}
	cmd.Env = slices.Concat(collector, cmd.Environ(), required)
	report, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("golangci-lint in %s for %s: %w", j.module, j.goos, err)
	}
	return j.findings(root, report, exempt)
}

// cacheDir returns a cache directory that only the checkout at root uses. The linter finds cached
// results by a package's contents, but they hold absolute paths, which are wrong in another checkout.
func cacheDir(root string) string {
	parent := cmp.Or(os.Getenv(cacheVariable), filepath.Join(root, "bin", "lint-cache"))
	sum := sha256.Sum256([]byte(root))
	return filepath.Join(parent, hex.EncodeToString(sum[:8]))
}

// findings filters a JSON report. A compile error counts wherever it is, because
// it stops all other linters.
func (j *job) findings(root string, report []byte, exempt []string) (findings []string, err error) {
	var parsed struct {
		Issues []struct {
			FromLinter, Text string
			Pos              struct {
				Filename     string
				Line, Column int
			}
		}
	}
	if err := json.Unmarshal(report, &parsed); err != nil {
		return nil, fmt.Errorf("read the report of golangci-lint: %w", err)
	}
	for _, issue := range parsed.Issues {
		file, err := filepath.Rel(root, issue.Pos.Filename)
		applies := slices.Contains(mandatory, issue.FromLinter) || !slices.Contains(exempt, file)
		switch {
		case issue.FromLinter == "typecheck" || (applies && slices.Contains(j.files, file)):
			findings = append(findings,
				fmt.Sprintf("%s:%d:%d: %s (%s)", file, issue.Pos.Line, issue.Pos.Column, issue.Text, issue.FromLinter))
		case err != nil || !filepath.IsLocal(file):
			return nil, errors.New("golangci-lint reported a file outside this checkout: " + issue.Pos.Filename)
		}
	}
	return findings, nil
}
