// Package authn verifies the bearer tokens that are not stored in the cluster's metadata: tokens in
// local files, and OpenID Connect tokens. Its errors never contain a token.
package authn

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/tapedeck/tapedeck/core/auth"
)

const (
	minTokenBytes = 32
	maxFileBytes  = 64 << 10
)

// TokenFile holds the tokens in a file, one per line. It is safe for concurrent use.
type TokenFile struct {
	Path   string
	hashes atomic.Pointer[[]auth.Hash]
	tokens atomic.Pointer[[]string]
}

// Secrets returns the tokens of the last successful Load, so that logs can omit them.
func (f *TokenFile) Secrets() []string { return *f.tokens.Load() }

// Contains reports whether the file had the token at the last successful Load.
func (f *TokenFile) Contains(h auth.Hash) bool {
	hashes := f.hashes.Load()
	return hashes != nil && slices.Contains(*hashes, h)
}

// Load reads the file and reports whether its tokens changed. After an error the earlier tokens stay valid.
func (f *TokenFile) Load() (changed bool, err error) {
	// Opening a named pipe would block, and a pipe cannot be read again.
	if info, err := os.Stat(f.Path); err == nil && !info.Mode().IsRegular() {
		return false, fmt.Errorf("%s is not a regular file", f.Path)
	}
	file, err := os.Open(f.Path)
	if err != nil {
		return false, err
	}
	defer func() { _ = file.Close() }()
	text, err := io.ReadAll(io.LimitReader(file, maxFileBytes+1))
	if err != nil {
		return false, err
	}
	if len(text) > maxFileBytes {
		return false, fmt.Errorf("%s is larger than %d bytes", f.Path, maxFileBytes)
	}
	const advice = "create one with: openssl rand -hex 32"
	var hashes []auth.Hash
	var tokens []string
	for i, line := range strings.Split(strings.TrimPrefix(string(text), "\ufeff"), "\n") {
		switch token := strings.TrimSpace(line); {
		case token == "" || token[0] == '#':
		case len(token) < minTokenBytes || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }):
			return false, fmt.Errorf("%s:%d: a token needs at least %d ASCII characters without spaces; %s",
				f.Path, i+1, minTokenBytes, advice)
		default:
			hashes, tokens = append(hashes, auth.HashOf(token)), append(tokens, token)
		}
	}
	if len(hashes) == 0 {
		return false, fmt.Errorf("%s contains no token; %s", f.Path, advice)
	}
	f.tokens.Store(&tokens)
	old := f.hashes.Swap(&hashes)
	return old == nil || !slices.Equal(*old, hashes), nil
}
