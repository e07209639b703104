package cli

import (
	"cmp"
	"errors"
	"os"

	"github.com/moby/term"
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/internal/cmdline"
)

// ConfirmChange asks the user to confirm a change, and returns nil if the user agrees. Without a terminal, only --yes confirms it.
func ConfirmChange(cmd *cobra.Command, yes bool, question string) error {
	if yes {
		return nil
	}
	in, isFile := cmd.InOrStdin().(*os.File)
	if !isFile || !term.IsTerminal(in.Fd()) {
		return errors.New("nothing changed; to continue, pass --yes")
	}
	answer, _ := cmdline.Ask(cmd.Context(), in, cmd.ErrOrStderr(), question+" [y/N] ") // no answer means no
	if !cmdline.IsYes(answer) {
		return cmp.Or(cmd.Context().Err(), errors.New("nothing changed"))
	}
	return nil
}
