package main

import (
	"fmt"
	"os"
	"slices"

	"github.com/alecthomas/kong"
)

// checkConfirmations refuses a flag with the confirms tag that comes from the environment or the configuration file.
// Such a flag accepts a loss, and as a default it would accept losses that nobody has seen.
func checkConfirmations(ctx *kong.Context) error {
	for _, f := range ctx.Flags() {
		isPassed := slices.ContainsFunc(ctx.Path, func(p *kong.Path) bool { return p.Flag == f && !p.Resolved })
		if !f.Tag.Has("confirms") || isPassed {
			continue
		}
		if f.Target.Bool() {
			return fmt.Errorf("--%s counts only on the command line; remove it from the configuration file", f.Name)
		}
		if variable := variableOf(f.Name); os.Getenv(variable) != "" {
			return fmt.Errorf("--%s counts only on the command line; unset %s", f.Name, variable)
		}
	}
	return nil
}
