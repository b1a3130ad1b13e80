package overlay

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEditsApplyToTheInstalledGo(t *testing.T) {
	if _, err := New(t.Context(), t.TempDir(), nil); err != nil {
		t.Fatal(err)
	}
}

func TestUnsupportedGoIsRefused(t *testing.T) {
	for version, want := range map[string]string{
		"go1.99.1": "does not support go1.99.1: its runtime is unknown; use a release of go1.27",
		"devel +a": "does not support devel",
		"go1.27.9": `runtime/rand.go has "globalRand.state.Init(*seed)" 0 times`,
	} {
		root := t.TempDir()
		env := `{"GOROOT": "` + root + `", "GOVERSION": "` + version + `"}`
		for name, text := range map[string]string{
			"go":                             "#!/bin/sh\necho '" + env + "'",
			"src/" + mapsPackage + "/map.go": "typ.Hasher(", "src/runtime/rand.go": "package runtime",
		} {
			path := filepath.Join(root, name)
			_ = os.MkdirAll(filepath.Dir(path), 0o700)
			if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		t.Setenv("PATH", root)
		if _, err := New(t.Context(), t.TempDir(), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", version, err, want)
		}
	}
}
