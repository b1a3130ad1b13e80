package house

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// readSlices returns the names in each slice of tools/slices.txt.
func readSlices(t *testing.T) map[string][]string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(loaded(t).Root, "tools/slices.txt"))
	if err != nil {
		t.Fatal(err)
	}
	bySlice := map[string][]string{}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) > 0 && fields[0] != "#" {
			bySlice[fields[0]] = append(bySlice[fields[0]], fields[1:]...)
		}
	}
	return bySlice
}

// integrationTests returns the names of the integration tests in all modules, without their prefix.
func integrationTests(t *testing.T) map[string]bool {
	t.Helper()
	declaration := regexp.MustCompile(`(?m)^func TestIntegration(\w+)\(`)
	root := os.DirFS(loaded(t).Root)
	names := map[string]bool{}
	err := fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == "node_modules" || entry.Name() == ".git"):
			return fs.SkipDir
		case !strings.HasSuffix(path, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(root, path)
		for _, match := range declaration.FindAllSubmatch(source, -1) {
			names[string(match[1])] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// Each slice skips the tests of the others, so a test that is in two slices would never run.
func TestEverySlicedTestRunsInOneSlice(t *testing.T) {
	declared := integrationTests(t)
	covers := func(name, other string) bool {
		if isSubtest := strings.Contains(name, "/"); isSubtest {
			return strings.HasPrefix(other, name)
		}
		return other == name || strings.HasPrefix(other, name+"/")
	}
	var seen []string
	for _, names := range readSlices(t) {
		for _, name := range names {
			if test, _, _ := strings.Cut(name, "/"); !declared[test] {
				t.Errorf("TestIntegration%s does not exist", test)
			}
			for _, other := range seen {
				if covers(name, other) || covers(other, name) {
					t.Errorf("%s and %s overlap", name, other)
				}
			}
			seen = append(seen, name)
		}
	}
}

func TestASliceSkipsOnlyTheOthers(t *testing.T) {
	script := filepath.Join(loaded(t).Root, "tools/slices.sh")
	bySlice := readSlices(t)
	for chosen := range bySlice {
		out, err := exec.CommandContext(t.Context(), "sh", script, "skipped", chosen).Output()
		if err != nil {
			t.Fatalf("slice %s: %v", chosen, err)
		}
		plain := strings.NewReplacer("^TestIntegration", "", "^", "", "$", "").Replace(strings.TrimSpace(string(out)))
		for slice, names := range bySlice {
			for _, name := range names {
				if isSkipped := strings.Contains("|"+plain+"|", "|"+name+"|"); isSkipped == (slice == chosen) {
					t.Errorf("slice %s: %s of slice %s: skipped is %v", chosen, name, slice, isSkipped)
				}
			}
		}
	}
	if err := exec.CommandContext(t.Context(), "sh", script, "skipped", "0").Run(); err == nil {
		t.Error("a slice that does not exist is accepted")
	}
}
