package main

import (
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// ignoreOtherCommands returns an option that leaves out the commands that args cannot reach. Building the flags of all
// commands would take most of a short command's time.
func ignoreOtherCommands(args []string) kong.Option {
	isConfigFlag := func(arg string) bool { return strings.HasPrefix(arg, "--config") }
	// A configuration file can have keys of any command, and each is checked.
	hasConfig := os.Getenv("TAPEDECK_CONFIG") != "" || slices.ContainsFunc(args, isConfigFlag)
	if hasConfig || args[0] == "help" || args[0] == "completion" {
		return kong.IgnoreFields()
	}
	var others []string
	isCommand := false
	for _, field := range reflect.VisibleFields(reflect.TypeFor[root]()) {
		if _, ok := field.Tag.Lookup("cmd"); !ok {
			continue
		}
		if strings.ToLower(field.Name) == args[0] {
			isCommand = true
		} else {
			others = append(others, field.Name)
		}
	}
	if !isCommand { // the error suggests one
		return kong.IgnoreFields()
	}
	return kong.IgnoreFields(`^root\.(` + strings.Join(others, "|") + `)$`)
}
