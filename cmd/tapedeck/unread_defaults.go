package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// This file reports the settings in the environment and the configuration file that a command would pass over.

// ignoresDryRun has the last words of the commands that change nothing in a cluster, or run its nodes.
var ignoresDryRun = []string{
	"completion", "describe", "dump", "export", "fetch", "get", "help", "id", "list", "search", "serve", "show",
	"status", "tail", "verify", "version", "wait", "whoami",
}

func checkUnreadDefaults(ctx *kong.Context, config *yamlValues, std *cli.Stdio) error {
	if err := checkDryRun(ctx, config); err != nil {
		return err
	}
	command := ctx.Selected()
	for _, f := range command.Flags {
		hasValue := slices.ContainsFunc(ctx.Path, func(p *kong.Path) bool { return p.Flag == f })
		if hasValue || f.Tag.Get("env") != "-" || f.Tag.Has("confirms") {
			continue
		}
		var setting string
		if variable := variableOf(f.Name); os.Getenv(variable) != "" {
			setting = variable
		} else if _, isTopLevel := config.lookUp(ctx.Model.Node, command, f.Name); isTopLevel {
			setting = "the top-level " + f.Name
		} else {
			continue
		}
		problem := fmt.Sprintf("%s does not apply to %s; pass --%s, or put it under %s in the configuration file",
			setting, commandName(command), f.Name, commandName(command))
		// The grammar of this run may lack the other commands.
		all := kong.Must(&root{}, parserOptions()...)
		if !readsDefault(all.Model.Node, f.Name) {
			return errors.New(problem)
		}
		std.Notef("note: %s", problem)
	}
	return nil
}

// checkDryRun refuses a command that would make changes although a dry run is the default.
func checkDryRun(ctx *kong.Context, config *yamlValues) error {
	const flag = "dry-run"
	command := ctx.Selected()
	hasFlag := slices.ContainsFunc(command.Flags, func(f *kong.Flag) bool { return f.Name == flag })
	if hasFlag || slices.Contains(ignoresDryRun, command.Name) {
		return nil
	}
	inFile, _ := config.lookUp(ctx.Model.Node, command, flag)
	value := cmp.Or(os.Getenv(variableOf(flag)), inFile.Value)
	if slices.Contains([]string{"", "false", "0", "no"}, strings.ToLower(value)) {
		return nil
	}
	return fmt.Errorf("%s has no dry run, but the environment or the configuration file asks for one; "+
		"to run it for real, set %s=false", commandName(command), variableOf(flag))
}

// readsDefault reports whether a command below n takes a flag from the environment and the top level of the file.
func readsDefault(n *kong.Node, flag string) bool {
	reads := func(f *kong.Flag) bool { return f.Name == flag && !f.Tag.Has("env") }
	return slices.ContainsFunc(n.Flags, reads) ||
		slices.ContainsFunc(n.Children, func(c *kong.Node) bool { return readsDefault(c, flag) })
}

func variableOf(flag string) string {
	return "TAPEDECK_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

func commandName(command *kong.Node) string {
	var words []string
	for _, n := range commandsTo(command) {
		words = append(words, n.Name)
	}
	return strings.Join(words, " ")
}
