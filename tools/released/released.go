// Package released lists the names that release 1 exposes outside its Go API and
// protobuf schema: command lines, routes, metrics and scenario commands. Tests
// compare the current names with these lists, which needs no git history.
//
// The lists were recorded from commit 40f2275 and must never be edited. Names
// may be added to the product, but not removed or changed.
package released

import (
	"embed"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
)

//go:embed v1/*.txt
var lists embed.FS

// List returns the lines of the file v1/NAME.txt.
func List(t testing.TB, name string) []string {
	t.Helper()
	text, err := lists.ReadFile("v1/" + name + ".txt")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// Check fails the test for each line of the named list that is not in current.
func Check(t testing.TB, name string, current []string) {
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
	current, list := describe(app.Node, app.Name), List(t, app.Name)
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
	Check(t, app.Name, current)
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
