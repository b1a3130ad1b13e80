package cli

import (
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
	"github.com/spf13/cobra"
)

// This file adds shell completion to a kong command line. Kong has none, so the
// package mirrors its commands and flags into cobra, which provides the shell scripts and
// answers their requests. Cobra never runs a command.

// CompletionCommand prints a completion script.
type CompletionCommand struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"Shell: bash, zsh or fish."`
}

// Run implements the command.
func (c *CompletionCommand) Run(ctx *kong.Context) error {
	root := mirror(ctx.Model.Node)
	switch c.Shell {
	case "zsh":
		return root.GenZshCompletion(ctx.Stdout)
	case "fish":
		return root.GenFishCompletion(ctx.Stdout, true)
	}
	return root.GenBashCompletionV2(ctx.Stdout, true)
}

// RespondToCompletion prints the candidates if args is a request from a completion script, and reports
// whether it was.
func RespondToCompletion(parser *kong.Kong, args []string) bool {
	if len(args) == 0 || args[0] != cobra.ShellCompRequestCmd {
		return false
	}
	root := mirror(parser.Model.Node)
	root.SetArgs(args)
	root.SetOut(parser.Stdout)
	root.SetErr(io.Discard)
	return root.Execute() == nil
}

func mirror(node *kong.Node) *cobra.Command {
	cmd := &cobra.Command{Use: node.Name, Short: node.Help, Hidden: node.Hidden, Run: func(*cobra.Command, []string) {}}
	cmd.ValidArgsFunction = func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		for i, arg := range node.Positional {
			if i == len(args) || arg.IsSlice() {
				return candidates(arg)
			}
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	for _, f := range node.Flags {
		short := ""
		if f.Short != 0 {
			short = string(f.Short)
		}
		switch {
		case f.Hidden:
		case f.IsBool():
			cmd.PersistentFlags().BoolP(f.Name, short, false, f.Help)
		default:
			cmd.PersistentFlags().StringArrayP(f.Name, short, nil, f.Help)
			// Registration fails only for an unknown or duplicate flag.
			_ = cmd.RegisterFlagCompletionFunc(f.Name, cobra.FixedCompletions(candidates(f.Value)))
		}
	}
	for _, child := range node.Children {
		if child.Name != "help" { // cobra adds its own, which completes command names
			cmd.AddCommand(mirror(child))
		}
	}
	return cmd
}

func candidates(v *kong.Value) ([]string, cobra.ShellCompDirective) {
	switch {
	case v.Enum != "":
		return v.EnumSlice(), cobra.ShellCompDirectiveNoFileComp
	case v.Tag.PlaceHolder == "DIR":
		return nil, cobra.ShellCompDirectiveFilterDirs
	case strings.HasPrefix(v.Tag.PlaceHolder, "FILE"), slices.Contains([]string{"path", "existingfile"}, v.Tag.Type):
		return nil, cobra.ShellCompDirectiveDefault
	}
	return nil, cobra.ShellCompDirectiveNoFileComp
}
