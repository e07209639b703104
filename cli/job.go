package cli

import (
	"os"

	"github.com/spf13/cobra"
)

// jobCommand returns a command of the job scheduler. That is an ordinary framework, so it has its own program.
func jobCommand(name, short, example string) *cobra.Command {
	c := &cobra.Command{
		Use: name, Short: short, Example: example, GroupID: "work", DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error { return Become("mezzo-jobs", os.Args[1:]) },
	}
	c.SetHelpFunc(func(*cobra.Command, []string) { c.PrintErrln("mezzo:", c.RunE(c, nil)) })
	c.ValidArgsFunction = func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		cobra.CompErrorln(c.RunE(c, nil).Error())
		return nil, cobra.ShellCompDirectiveError
	}
	return c
}
