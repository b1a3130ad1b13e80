// Package harness runs clusters of tapedeck processes on this machine, for tools/chaos and bench/suite.
//
// A Stage owns everything that it starts, until Close. On Linux the processes also end with this one.
package harness

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

// Stage is the directory, the binary and the processes of one run.
type Stage struct {
	Bin, Dir string
	RNG      *rand.Rand // also draws the ports
	// Secured gives new clusters TLS, tokens and permissions.
	Secured bool

	began time.Time
	undo  []func()
}

// New returns a stage in an existing directory.
func New(bin, dir string, seed uint64) *Stage {
	return &Stage{Bin: bin, Dir: dir, RNG: rand.New(rand.NewPCG(seed, 1)), began: time.Now()}
}

// Say prints a line with the time since the start.
func (s *Stage) Say(format string, args ...any) {
	fmt.Printf("%7.1fs  %s\n", time.Since(s.began).Seconds(), fmt.Sprintf(format, args...))
}

// Defer registers a function for Close.
func (s *Stage) Defer(f func()) { s.undo = append(s.undo, f) }

// Close calls the deferred functions, last first.
func (s *Stage) Close() {
	for _, undo := range slices.Backward(s.undo) {
		undo()
	}
}

// KeepLogs copies the stage's logs to a new temporary directory, and returns that.
func (s *Stage) KeepLogs(prefix string) (kept string, _ error) {
	kept, err := os.MkdirTemp("", prefix)
	if err != nil {
		return "", err
	}
	logs, err := filepath.Glob(filepath.Join(s.Dir, "*.log"))
	for _, log := range logs {
		text, readErr := os.ReadFile(log)
		err = errors.Join(err, readErr, os.WriteFile(filepath.Join(kept, filepath.Base(log)), text, 0o600))
	}
	return kept, err
}

// NewCluster chooses addresses; nothing runs yet.
func (s *Stage) NewCluster(count int, flags ...string) (*Cluster, error) {
	c := &Cluster{Bin: s.Bin, Dir: s.Dir, Flags: flags}
	addresses, err := ports.Reserve(count)
	for i, address := range addresses {
		id := fmt.Sprint("n", i+1)
		c.Nodes = append(c.Nodes, &Node{Cluster: c, ID: id, Address: address, Data: filepath.Join(s.Dir, id)})
	}
	s.Defer(c.Stop)
	if err == nil && s.Secured {
		err = c.secure()
	}
	return c, errors.Join(err, c.Connect())
}

// Sleep waits; false: ctx ended first.
func Sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// FolderBytes is what the files below a folder take.
func FolderBytes(dir string) (sum int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			if info, err := d.Info(); err == nil {
				sum += info.Size()
			}
		}
		return nil
	})
	return sum
}

// Size is a number of bytes for people.
func Size(n int64) string {
	switch {
	case n >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(n)/(1<<30))
	case n >= 1<<20:
		return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
	}
	return fmt.Sprintf("%.1f KiB", float64(n)/(1<<10))
}

// Percentile of a list of times; 0 of an empty one.
func Percentile(times []time.Duration, p int) time.Duration {
	if len(times) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(times))
	return sorted[(len(sorted)-1)*p/100]
}
