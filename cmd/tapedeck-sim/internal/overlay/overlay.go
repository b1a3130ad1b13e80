// Package overlay builds test binaries in which a seed determines everything that happens in a
// testing/synctest bubble. It passes edited copies of the standard library's files to the go
// command's -overlay flag, and never writes to the Go installation.
//
// The binaries have predictable random numbers, including those of crypto/rand. They are only for tests.
package overlay

import (
	"context"
	"encoding/json"
	"fmt"
	"go/version"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// supported lists the Go releases with which the edits were tested.
var supported = []string{"go1.27"}

// Environment returns the variables with which a binary takes its schedule from the seed.
func Environment(seed uint64) []string {
	return []string{"GOMAXPROCS=1", fmt.Sprint("TAPEDECK_SCHEDULE=", seed)}
}

// Toolchain is a go command with the overlay.
type Toolchain struct {
	// Version is the Go version, such as go1.27.5.
	Version string

	root, config string
}

// New prepares the toolchain that the go command selects in the working directory. It keeps its files
// in dir, whose name does not affect the build cache. extra holds further files to replace, by path.
func New(ctx context.Context, dir string, extra map[string]string) (*Toolchain, error) {
	var env struct{ GOROOT, GOVERSION, GOMODCACHE string }
	printed, err := output(exec.CommandContext(ctx, "go", "env", "-json", "GOROOT", "GOVERSION", "GOMODCACHE"))
	if err == nil {
		err = json.Unmarshal(printed, &env)
	}
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	t := &Toolchain{Version: env.GOVERSION, root: env.GOROOT, config: filepath.Join(dir, "overlay.json")}
	if release, _, _ := strings.Cut(t.Version, " "); !slices.Contains(supported, version.Lang(release)) {
		return nil, t.unsupported("its runtime is unknown")
	}
	// The go command refuses to overlay files in the module cache, where downloaded toolchains are.
	if rel, err := filepath.Rel(env.GOMODCACHE, t.root); err == nil && filepath.IsLocal(rel) {
		t.root = filepath.Join(dir, "goroot")
		if err := os.Symlink(env.GOROOT, t.root); err != nil {
			return nil, err
		}
	}
	files, err := t.editedFiles()
	if err != nil {
		return nil, err
	}
	maps.Copy(files, extra)
	replace := map[string]string{}
	for path, text := range files {
		replace[path] = filepath.Join(dir, fmt.Sprintf("overlay-%d.txt", len(replace)))
		if err := os.WriteFile(replace[path], []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	config, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return nil, err
	}
	return t, os.WriteFile(t.config, config, 0o600)
}

func (t *Toolchain) unsupported(reason string) error {
	return fmt.Errorf("exact replay does not support %s: %s; use a release of %s, for example with GOTOOLCHAIN=%s.0, "+
		"or run plain go test", t.Version, reason, strings.Join(supported, " or "), supported[len(supported)-1])
}

// editedFiles returns the new contents by path.
func (t *Toolchain) editedFiles() (map[string]string, error) {
	src := filepath.Join(t.root, "src")
	files := map[string]string{}
	entries, err := os.ReadDir(filepath.Join(src, mapsPackage))
	if err != nil {
		return nil, t.unsupported(err.Error())
	}
	for _, entry := range entries {
		path := filepath.Join(src, mapsPackage, entry.Name())
		text, err := os.ReadFile(path)
		if err != nil && !entry.IsDir() {
			return nil, err
		}
		if edited := hashCalls.Replace(string(text)); edited != string(text) {
			files[path] = edited
		}
	}
	if len(files) == 0 {
		return nil, t.unsupported(mapsPackage + " has no known call of a hash function")
	}
	files[filepath.Join(src, "runtime", "replay.go")] = runtimeSource
	files[filepath.Join(src, "runtime", "replay_kill.go")] = killSource
	for _, e := range slices.Concat(edits, killEdits) {
		path := filepath.Join(src, e.file)
		if files[path] == "" {
			text, err := os.ReadFile(path)
			if err != nil {
				return nil, t.unsupported(err.Error())
			}
			files[path] = string(text)
		}
		if e.text == "" {
			files[path] += e.replacement
		} else if n := strings.Count(files[path], e.text); n != 1 {
			return nil, t.unsupported(fmt.Sprintf("%s has %q %d times, expected once", e.file, e.text, n))
		} else {
			files[path] = strings.Replace(files[path], e.text, strings.ReplaceAll(e.replacement, "$0", e.text), 1)
		}
	}
	return files, nil
}

// BuildTest compiles a package's tests into the file binary. flags are build flags of the go command.
func (t *Toolchain) BuildTest(ctx context.Context, pkg, binary string, flags ...string) error {
	args := slices.Concat([]string{"test", "-c", "-vet=off", "-overlay", t.config, "-o", binary},
		[]string{"-gcflags=all=-dwarf=false", "-ldflags=-w"}, // debug information only slows the build
		flags, []string{pkg})
	cmd := exec.CommandContext(ctx, filepath.Join(t.root, "bin", "go"), args...)
	cmd.Env = append(os.Environ(), "GOROOT="+t.root, "GOTOOLCHAIN=local")
	if _, err := output(cmd); err != nil {
		return fmt.Errorf("cannot build the tests of %s: %w", pkg, err)
	}
	return nil
}

// output runs a command and adds its standard error to a failure.
func output(cmd *exec.Cmd) ([]byte, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	printed, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%w\n%s", err, strings.TrimSpace(stderr.String()))
	}
	return printed, err
}
