package cli

import (
	"fmt"
	"os"
	"regexp"
)

// tokenLike matches the cluster's tokens, JWTs, and random bytes in hexadecimal or padded base64.
var tokenLike = regexp.MustCompile(`^\s*([\w-]{30,}|eyJ[\w.-]+|[\w+/]{30,}=+)\s*$`)

// CheckTokenPath rejects a token in place of a file name, which the error from opening it would print.
func CheckTokenPath(flag, path string) error {
	if _, err := os.Stat(path); err != nil && tokenLike.MatchString(path) {
		return fmt.Errorf("%s: no such file; give the name of a file, not the token itself", flag)
	}
	return nil
}
