package cli

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/moby/term"
	"github.com/spf13/cobra"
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
	fmt.Fprintf(cmd.ErrOrStderr(), "%s [y/N] ", question)
	answered := make(chan string, 1)
	go func() { // Ctrl-C cancels the context, but doesn't interrupt a read
		line, _ := bufio.NewReader(in).ReadString('\n') // no answer means no
		answered <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case answer := <-answered:
		if answer == "y" || answer == "yes" {
			return nil
		}
		return errors.New("nothing changed")
	case <-cmd.Context().Done():
		return cmd.Context().Err()
	}
}
