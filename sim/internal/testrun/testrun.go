// Package testrun holds what simtest and apptest share: the selection of seeds,
// the replay command, and the files that a failed test leaves behind.
package testrun

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
)

const (
	seedsVariable     = "TAPEDECK_SEEDS"
	artifactsVariable = "TAPEDECK_ARTIFACTS"
)

// T is the part of testing.T that a run needs. tapedeck-sim exec has an implementation of its own.
type T interface {
	Name() string
	Helper()
	Cleanup(func())
	TempDir() string
	Output() io.Writer
	Errorf(format string, args ...any)
	Fatal(args ...any)
	Fatalf(format string, args ...any)
	FailNow()
	Failed() bool
	Skipped() bool
}

// Seeds runs one subtest per seed in [first, last], or in the range that TAPEDECK_SEEDS
// gives. A subtest that fails logs the command that runs it again.
func Seeds(t *testing.T, first, last uint64, test func(t *testing.T, seed uint64)) {
	t.Helper()
	if text := os.Getenv(seedsVariable); text != "" {
		var err error
		if first, last, err = parseRange(text); err != nil {
			t.Fatalf("%s=%q: expected a seed such as 7 or a range such as 1..100", seedsVariable, text)
		}
	}
	if first > last {
		t.Fatalf("the seed range %d..%d is empty", first, last)
	}
	for seed := first; ; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					Printf(t, "replay: %s=%d %s", seedsVariable, seed, Command(t))
				}
			})
			test(t, seed)
		})
		if seed == last {
			return
		}
	}
}

func parseRange(text string) (first, last uint64, err error) {
	from, to, isRange := strings.Cut(text, "..")
	if first, err = strconv.ParseUint(from, 10, 64); err != nil || !isRange {
		return first, first, err
	}
	last, err = strconv.ParseUint(to, 10, 64)
	return first, last, err
}

// Command returns the shell command that runs only this test, from any directory of its module.
func Command(t testing.TB) string {
	return "go test -run " + Quote(appreplay.Pattern(t.Name())) + Package()
}

// Package returns the arguments that select this test binary's package and build tags, each after a space.
func Package() (arguments string) {
	build, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, setting := range build.Settings {
		if setting.Key == "-tags" {
			arguments += " --tags " + setting.Value
		}
	}
	if path, ok := strings.CutSuffix(build.Path, ".test"); ok && path != "command-line-arguments" {
		arguments += " " + path
	}
	return arguments
}

// Quote quotes a word for a POSIX shell.
func Quote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

// Printf logs a line without a source position.
func Printf(t T, format string, args ...any) {
	_, _ = fmt.Fprintf(t.Output(), format+"\n", args...)
}

// Artifacts is a directory that outlives the test.
type Artifacts struct {
	t   T
	dir string
}

// NewArtifacts creates a directory in TAPEDECK_ARTIFACTS or in the system's temporary directory.
func NewArtifacts(t T) Artifacts {
	t.Helper()
	parent := os.Getenv(artifactsVariable)
	if parent != "" {
		if err := os.MkdirAll(parent, 0o755); err != nil {
			t.Fatalf("%s: %v", artifactsVariable, err)
		}
	}
	name := regexp.MustCompile(`\W+`).ReplaceAllString(t.Name(), "-")
	dir, err := os.MkdirTemp(parent, fmt.Sprintf("tapedeck-%.100s-", name))
	if err != nil {
		t.Fatalf("cannot save the failure: %v", err)
	}
	return Artifacts{t, dir}
}

// ArtifactsIn uses a directory that exists.
func ArtifactsIn(t T, dir string) Artifacts { return Artifacts{t, dir} }

// Write creates a file and logs its path.
func (a Artifacts) Write(name string, write func(io.Writer) error) {
	path := filepath.Join(a.dir, name)
	file, err := os.Create(path)
	if err == nil {
		w := bufio.NewWriter(file)
		err = errors.Join(write(w), w.Flush(), file.Close())
	}
	if err != nil {
		a.t.Errorf("cannot write %s: %v", path, err)
		return
	}
	Printf(a.t, "wrote %s", path)
}

// WriteText is Write for a string.
func (a Artifacts) WriteText(name, text string) {
	a.Write(name, func(w io.Writer) error {
		_, err := io.WriteString(w, text)
		return err
	})
}
