// Package released lists the releases of Tapedeck, and the names that the last one exposes outside
// its Go API and protobuf schema: command lines, routes, metrics and scenario commands.
// Tests compare the current names with these lists, which needs no git history.
//
// releases.txt has one line per release: its cluster version N and its commit. The lists
// in vN were recorded from the last release's commit and must never be edited. Names may be
// added to the product. removed.txt lists those that were removed on purpose.
package released

import (
	"embed"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
)

//go:embed v*/*.txt
var lists embed.FS

//go:embed releases.txt
var releases string

//go:embed removed.txt
var removed string

// Release is a commit whose stored data every later commit must open.
type Release struct {
	Version uint32 // the highest cluster version that it supports
	Commit  string
}

// Name is "v" and the version. It names the release's directories and its binary.
func (r Release) Name() string { return fmt.Sprintf("v%d", r.Version) }

// All returns the releases, oldest first.
func All() (all []Release) {
	for line := range strings.Lines(releases) {
		var r Release
		if _, err := fmt.Sscan(line, &r.Version, &r.Commit); err != nil {
			panic(fmt.Sprintf("releases.txt: %q: %v", line, err))
		}
		all = append(all, r)
	}
	return all
}

// Last returns the release whose programs and nodes must keep working with the current code.
func Last() Release {
	all := All()
	return all[len(all)-1]
}

// List returns the lines of the last release's file NAME.txt, without those in removed.txt.
func List(t testing.TB, name string) []string {
	t.Helper()
	text, err := lists.ReadFile(Last().Name() + "/" + name + ".txt")
	if err != nil {
		t.Fatal(err)
	}
	isRemoved := func(line string) bool { return IsRemoved(name, line) }
	return slices.DeleteFunc(strings.Split(strings.TrimSpace(string(text)), "\n"), isRemoved)
}

// IsRemoved reports whether removed.txt has a line of the named list.
func IsRemoved(name, line string) bool {
	return slices.Contains(strings.Split(removed, "\n"), name+": "+line)
}

// Check fails the test for each line of the named list that is not in current.
func Check(t testing.TB, name string, current []string) {
	t.Helper()
	record(t, name, current)
	check(t, name, current)
}

func check(t testing.TB, name string, current []string) {
	t.Helper()
	for _, line := range List(t, name) {
		if !slices.Contains(current, line) {
			t.Errorf("%s: %q was released and is now missing or changed", name, line)
		}
	}
}

// CheckCommandLine is Check for a program's commands, arguments, flags,
// environment variables, defaults and enum values. It also fails if a released
// command requires a flag or argument that it did not require before.
func CheckCommandLine(t testing.TB, app *kong.Application) {
	t.Helper()
	current := describe(app.Node, app.Name)
	record(t, app.Name, current)
	list := List(t, app.Name)
	for _, line := range current {
		command, _, required := strings.Cut(line, requires)
		if required && slices.Contains(list, command) && !slices.Contains(list, line) {
			t.Errorf("%s, which the released command did not", line)
		}
	}
	for _, line := range list {
		if strings.Contains(line, requires) {
			current = append(current, line) // dropping a requirement breaks no caller
		}
	}
	check(t, app.Name, current)
}

const requires = " requires "

// describe returns one line for each fact about a command and its subcommands.
func describe(command *kong.Node, path string) []string {
	lines := []string{path}
	if command.DefaultCmd != nil {
		lines = append(lines, path+" runs "+command.DefaultCmd.Name)
	}
	for i, argument := range command.Positional {
		lines = append(lines, describeValue(path, fmt.Sprintf("argument %d", i+1), argument)...)
	}
	for _, flag := range command.Flags {
		for _, name := range append([]string{flag.Name}, flag.Aliases...) {
			lines = append(lines, describeValue(path, "--"+name, flag.Value)...)
			if flag.Short != 0 {
				lines = append(lines, fmt.Sprintf("%s --%s short -%c", path, name, flag.Short))
			}
			for _, variable := range flag.Envs {
				if variable != "-" {
					lines = append(lines, fmt.Sprintf("%s --%s env %s", path, name, variable))
				}
			}
		}
	}
	for _, child := range command.Children {
		for _, name := range append([]string{child.Name}, child.Aliases...) {
			lines = append(lines, describe(child, path+" "+name)...)
		}
	}
	return lines
}

func describeValue(path, name string, value *kong.Value) []string {
	prefix := path + " " + name
	lines := []string{prefix + " VALUE"}
	if value.IsBool() {
		lines[0] = prefix
	}
	if value.IsCumulative() {
		lines = append(lines, prefix+" repeats")
	}
	if value.Default != "" {
		lines = append(lines, prefix+" default "+value.Default)
	}
	if value.Enum != "" {
		for _, word := range value.EnumSlice() {
			lines = append(lines, fmt.Sprintf("%s accepts %q", prefix, word))
		}
	}
	if value.Required {
		lines = append(lines, path+requires+name)
	}
	return lines
}
