package access

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/auth"
)

func TestATokenThatLeavesItsFileIsInvalid(t *testing.T) {
	token := strings.Repeat("a", minTokenBytes)
	f := &tokenFile{Path: filepath.Join(t.TempDir(), "token")}
	write := func(text string) error { return os.WriteFile(f.Path, []byte(text), 0o600) }
	for name, withdraw := range map[string]func() error{
		"commented out":           func() error { return write("# " + token) },
		"replaced by a short one": func() error { return write("short") },
		"deleted with its file":   func() error { return os.Remove(f.Path) },
	} {
		if err := write(token); err != nil {
			t.Fatal(err)
		}
		if _, err := f.Load(); err != nil || !f.Contains(auth.HashOf(token)) {
			t.Fatalf("the token is not loaded: %v", err)
		}
		if err := withdraw(); err != nil {
			t.Fatal(err)
		}
		changed, err := f.Load()
		if isValid := f.Contains(auth.HashOf(token)); isValid || err == nil || !changed {
			t.Errorf("a token that was %s: valid %t, changed %t, error %v", name, isValid, changed, err)
		}
	}
}
