package main

import (
	"os"
	"os/exec"
	"testing"
	"testing/fstest"
)

func TestSharedBuildEnablesOneBugAtATime(t *testing.T) {
	const file = "cmd/tapedeck-sim/main.go"
	root, temp := t.TempDir(), t.TempDir()
	err := os.CopyFS(root, fstest.MapFS{
		"go.mod": {Data: []byte("module example\n\ngo 1.27\n")},
		file: {Data: []byte("package main\nconst c = 3\nfunc f() (n int) { return 1 }\n" +
			"func main() { print(f(), 2, c) }\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	bugs := []bug{
		{number: 1, edits: []edit{{file, "return 1", "n = 7; return"}}},
		{number: 11, edits: []edit{{file, "2", "8"}}},
		{number: 3, edits: []edit{{file, "3", "9"}}},
	}
	if err := buildShared(root, temp, bugs); err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"723", "183"} {
		if got, err := exec.Command(bugs[i].binary).CombinedOutput(); err != nil || string(got) != want {
			t.Errorf("bug %d printed %q, want %q: %v", bugs[i].number, got, want, err)
		}
	}
	if bugs[2].binary != "" {
		t.Error("a bug that changes a declaration shares the build")
	}
}
