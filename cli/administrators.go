package cli

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// ForAdministrators makes a command and its subcommands add "is for administrators" to the error when a policy denies them.
func ForAdministrators(c *cobra.Command) *cobra.Command {
	for _, sub := range c.Commands() {
		ForAdministrators(sub)
	}
	run := c.RunE
	if run == nil {
		return c
	}
	c.RunE = func(cmd *cobra.Command, args []string) error {
		err := run(cmd, args)
		ownSecret := cmd.Name() == "passwd" && len(args) == 0
		if leader.IsStatus(err, http.StatusForbidden) && !cmd.Flags().Changed("recover") && !ownSecret {
			return fmt.Errorf("`%s` is for administrators: %w", cmd.CommandPath(), err)
		}
		return err
	}
	return c
}

// AddRecoverFlag adds --recover to a command.
func AddRecoverFlag(cmd *cobra.Command) (file *string) {
	return cmd.Flags().String("recover", "", "skip logins and policies, as root on a master's machine; `FILE` is that master's configuration")
}
