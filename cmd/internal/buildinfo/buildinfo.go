// Package buildinfo formats the output of the version commands.
package buildinfo

import "runtime/debug"

// Describe returns the program's name, module version, commit and Go version. info can be nil.
func Describe(program string, info *debug.BuildInfo) string {
	if info == nil {
		return program + ", built without a version"
	}
	text := program + " " + info.Main.Version
	if info.Main.Version == "" {
		text = program + " (devel)"
	}
	changed := ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision" && s.Value != "":
			text += " commit " + s.Value[:min(len(s.Value), 12)]
		case s.Key == "vcs.modified" && s.Value == "true":
			changed = " with changes"
		}
	}
	return text + changed + " " + info.GoVersion
}
