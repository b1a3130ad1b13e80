package access

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/tapedeck/tapedeck/core/auth"
)

// The code in authn*.go verifies the bearer tokens that are not stored in the cluster's metadata: tokens in
// local files, and OpenID Connect tokens. Its errors never contain a token.

const (
	minTokenBytes = 32
	maxFileBytes  = 64 << 10
)

// tokenFile holds the tokens in a file, one per line. It is safe for concurrent use.
type tokenFile struct {
	Path   string
	hashes atomic.Pointer[[]auth.Hash]
	tokens atomic.Pointer[[]string]
}

// Secrets returns the tokens of the last reading, so that logs can omit them.
func (f *tokenFile) Secrets() []string { return *f.tokens.Load() }

// Contains reports whether the file had the token at the last reading.
func (f *tokenFile) Contains(h auth.Hash) bool {
	hashes := f.hashes.Load()
	return hashes != nil && slices.Contains(*hashes, h)
}

// Load reads the file and reports whether its tokens changed. A token that has left the file stops being valid, even
// if the rest has a mistake. Only a file that exists and cannot be read keeps its earlier tokens.
func (f *tokenFile) Load() (changed bool, err error) {
	text, err := readFile(f.Path, maxFileBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	const advice = "create one with: openssl rand -hex 32"
	var hashes []auth.Hash
	var tokens []string
	for i, line := range strings.Split(strings.TrimPrefix(string(text), "\ufeff"), "\n") {
		switch token := strings.TrimSpace(line); {
		case token == "" || token[0] == '#':
		case len(token) < minTokenBytes || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }):
			err = cmp.Or(err, fmt.Errorf("%s:%d: a token needs at least %d ASCII characters without spaces; %s",
				f.Path, i+1, minTokenBytes, advice))
		default:
			hashes, tokens = append(hashes, auth.HashOf(token)), append(tokens, token)
		}
	}
	if len(hashes) == 0 && err == nil {
		err = fmt.Errorf("%s contains no token; %s", f.Path, advice)
	}
	f.tokens.Store(&tokens)
	old := f.hashes.Swap(&hashes)
	return old == nil || !slices.Equal(*old, hashes), err
}

func readFile(path string, maxBytes int) ([]byte, error) {
	if strings.Contains(path, "-----BEGIN") { // an error from Open would print it
		return nil, errors.New("expected the name of a file, but got PEM text")
	}
	// Opening a named pipe would block, and a pipe cannot be read again.
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	text, err := io.ReadAll(io.LimitReader(file, int64(maxBytes)+1))
	if len(text) > maxBytes {
		return nil, fmt.Errorf("%s is larger than %d bytes", path, maxBytes)
	}
	return text, err
}
