// Package release identifies the build: its release number and its commit.
//
// The release of cluster version N is 0.N.0. The number is a constant, so a build needs neither a git tag nor
// linker flags. docs/operations/upgrades.md maps the earlier numbers to commits.
package release

import (
	"regexp"
	"runtime/debug"
)

// Number is the release of this source tree. tools/dist.sh reads this line.
const Number = "0.8.0"

// commitDigits is the length of a commit in a Go pseudo-version.
const commitDigits = 12

var pseudoVersion = regexp.MustCompile(`[.-]\d{14}-([0-9a-f]{12})(\+dirty)?$`)

// Commit returns the abbreviated commit of a build, or "" if Go recorded none. info can be nil.
func Commit(info *debug.BuildInfo) string {
	if info == nil {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && s.Value != "" {
			return s.Value[:min(len(s.Value), commitDigits)]
		}
	}
	// "go install MODULE@BRANCH" records the commit only in the module's version.
	if match := pseudoVersion.FindStringSubmatch(info.Main.Version); match != nil {
		return match[1]
	}
	return ""
}
