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
			if test, _, _ := strings.Cut(name, "/"); test == "web" {
				if _, err := os.Stat(filepath.Join(loaded(t).Root, name, "test")); err != nil {
					t.Error(err)
				}
			} else if !declared[test] {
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

// slicesScript returns the command that runs tools/slices.sh.
func slicesScript(t *testing.T, command, slice string) *exec.Cmd {
	t.Helper()
	return exec.CommandContext(t.Context(), "sh", filepath.Join(loaded(t).Root, "tools/slices.sh"), command, slice)
}

// selection returns what a command of tools/slices.sh prints for a slice.
func selection(t *testing.T, command, slice string) string {
	t.Helper()
	out, err := slicesScript(t, command, slice).Output()
	if err != nil {
		t.Fatalf("%s %s: %v", command, slice, err)
	}
	return strings.TrimSpace(string(out))
}

func TestASliceSkipsOnlyTheOthers(t *testing.T) {
	bySlice := readSlices(t)
	for chosen := range bySlice {
		plain := strings.NewReplacer("^TestIntegration", "", "^", "", "$", "").Replace(selection(t, "skipped", chosen))
		for directory := range strings.SplitSeq(selection(t, "skipped-web", chosen), "|") {
			if directory == "" {
				t.Fatalf("slice %s: an empty expression skips every web test", chosen)
			}
			plain += "|web/" + strings.TrimSuffix(directory, "/test/")
		}
		for slice, names := range bySlice {
			for _, name := range names {
				if isSkipped := strings.Contains("|"+plain+"|", "|"+name+"|"); isSkipped == (slice == chosen) {
					t.Errorf("slice %s: %s of slice %s: skipped is %v", chosen, name, slice, isSkipped)
				}
			}
		}
	}
	for _, command := range []string{"skipped", "skipped-web", "bugs"} {
		if err := slicesScript(t, command, "0").Run(); err == nil {
			t.Errorf("%s accepts a slice that does not exist", command)
		}
	}
}

func TestEveryPlantedBugIsInOneSlice(t *testing.T) {
	slicesOf := map[string]int{}
	for slice := range readSlices(t) {
		for number := range strings.SplitSeq(selection(t, "bugs", slice), ",") {
			slicesOf[number]++
		}
	}
	files, err := filepath.Glob(filepath.Join(loaded(t).Root, "scenarios/bugs/*.txt"))
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d bug files: %v", len(files), err)
	}
	for _, file := range files {
		prefix, _, _ := strings.Cut(filepath.Base(file), "_")
		number := strings.TrimLeft(prefix, "0")
		if slicesOf[number] != 1 {
			t.Errorf("bug %s is in %d slices", number, slicesOf[number])
		}
	}
}
