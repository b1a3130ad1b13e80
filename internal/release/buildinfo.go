package release

import (
	"runtime/debug"
	"slices"
)

// This file formats the output of the version commands.

// Describe returns the program's name, release number, commit and Go version. info can be nil.
func Describe(program string, info *debug.BuildInfo) string {
	text := program + " " + Number
	if info == nil {
		return text
	}
	if commit := Commit(info); commit != "" {
		text += " commit " + commit
	}
	if slices.Contains(info.Settings, debug.BuildSetting{Key: "vcs.modified", Value: "true"}) {
		text += " with changes"
	}
	return text + " " + info.GoVersion
}
