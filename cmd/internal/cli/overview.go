package cli

import (
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// This file arranges the help of tapedeck and tapedeck-sim: examples, and commands and flags in groups.

// CommandGroup is a heading with the names of its top-level commands.
type CommandGroup struct {
	Title    string
	Commands []string
}

// commonFlags is the group of the flags that many commands have. A field joins it with the tag group:"Common flags:".
var commonFlags = &kong.Group{Key: "Common flags:", Title: "Common flags:"}

// OverviewHelp returns the parser option for the help. The overview lists a command without a group under "Commands:".
// The help of a command has its own flags first. commandExamples holds shell lines by command, such as "topic create".
func OverviewHelp(example string, groups []CommandGroup, commandExamples map[string][]string) kong.Option {
	return kong.Help(func(options kong.HelpOptions, ctx *kong.Context) error {
		command := ctx.Selected()
		if command == nil {
			ctx.Model.Detail = example
			arrange(ctx.Model.Node, groups)
			options.Compact = true
			options.NoExpandSubcommands = true
			options.FlagsLast = true
			return kong.DefaultHelpPrinter(options, ctx)
		}
		if lines := commandExamples[command.Path()]; len(lines) > 0 {
			command.Detail = "Example:\n\n\t" + strings.Join(lines, "\n\t")
		}
		// kong prints the flags without a group first.
		for _, flag := range ctx.Model.Flags {
			flag.Group = commonFlags
		}
		options.FlagsLast = !command.Leaf()
		return kong.DefaultHelpPrinter(options, ctx)
	})
}

// arrange assigns the groups and sorts the commands, because kong prints groups in the order of their commands.
func arrange(root *kong.Node, groups []CommandGroup) {
	var order []string
	for _, group := range groups {
		order = append(order, group.Commands...)
		for _, command := range root.Children {
			if slices.Contains(group.Commands, command.Name) {
				command.Group = &kong.Group{Key: group.Title, Title: group.Title + ":"}
			}
		}
	}
	slices.SortStableFunc(root.Children, func(a, b *kong.Node) int {
		return slices.Index(order, a.Name) - slices.Index(order, b.Name)
	})
}
