package released

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// RecordEnv names the environment variable by which tools/fixtures/record asks the tests for the current names and
// for golden samples. Its value is the recorder's working directory.
const RecordEnv = "TAPEDECK_RECORD"

// record writes the current names of a list to NAME.txt, if the recorder runs the test.
func record(t testing.TB, name string, current []string) {
	t.Helper()
	dir := os.Getenv(RecordEnv)
	if dir == "" {
		return
	}
	lines := slices.Compact(slices.Sorted(slices.Values(current)))
	text := strings.Join(lines, "\n") + "\n"
	if err := os.WriteFile(filepath.Join(dir, name+".txt"), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
