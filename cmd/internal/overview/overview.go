package overview

import (
	"slices"

	"github.com/alecthomas/kong"
)

// Group is a heading with the names of its top-level commands.
type Group struct {
	Title    string
	Commands []string
}

// Help returns the parser option for the overview. A command without a group is listed under "Commands:".
// The help of a command is unchanged, and lists its subcommands.
func Help(example string, groups []Group) kong.Option {
	return kong.Help(func(options kong.HelpOptions, ctx *kong.Context) error {
		if ctx.Selected() == nil {
			ctx.Model.Detail = example
			arrange(ctx.Model.Node, groups)
			options.Compact = true
			options.NoExpandSubcommands = true
			options.FlagsLast = true
		}
		return kong.DefaultHelpPrinter(options, ctx)
	})
}

// arrange assigns the groups and sorts the commands, because kong prints groups in the order of their commands.
func arrange(root *kong.Node, groups []Group) {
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
