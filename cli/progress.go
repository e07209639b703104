package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// progressDelay is how long a command may be silent before it shows that it's working.
const progressDelay = time.Second

// afterProgress is an output that first removes the progress line.
type afterProgress struct {
	io.Writer
	stop func()
}

// Write implements io.Writer.
func (w afterProgress) Write(p []byte) (int, error) {
	w.stop()
	return w.Writer.Write(p)
}

// addProgress makes a command and its subcommands show on a terminal for how long they have been working, until they print
// something. Daemons don't, and neither do commands that give the terminal to a task.
func addProgress(c *cobra.Command) {
	for _, sub := range c.Commands() {
		addProgress(sub)
	}
	run := c.RunE
	if run == nil || c.GroupID == DaemonGroup || c.Name() == "exec" || c.Name() == "attach" {
		return
	}
	c.RunE = func(cmd *cobra.Command, a []string) error {
		out, messages := cmd.OutOrStdout(), cmd.ErrOrStderr()
		if _, ok := screen(messages); ok && wantsProgress(cmd, a) {
			stop := spin(messages, cmd.CommandPath())
			defer stop()
			cmd.SetOut(afterProgress{out, stop})
			cmd.SetErr(afterProgress{messages, stop})
		}
		if ctx := cmd.Context(); ctx != nil { // a command has none when its help runs it
			cmd.SetContext(context.WithValue(ctx, messagesKey{}, cmd.ErrOrStderr()))
		}
		return run(cmd, a)
	}
}

// wantsProgress reports whether a command line leaves the terminal free for the progress line. With the file "-", the user may be typing.
func wantsProgress(cmd *cobra.Command, args []string) bool {
	cmd.Flags().Visit(func(f *pflag.Flag) { args = append(slices.Clip(args), f.Value.String()) })
	return !slices.Contains(args, "-") && !slices.ContainsFunc([]string{"quiet", "tty", "interactive", "foreground"}, cmd.Flags().Changed)
}

type messagesKey struct{}

// Messages returns the standard error of the command that a context belongs to. Questions and warnings must go there and not to os.Stderr,
// or the progress line overwrites them.
func Messages(ctx context.Context) io.Writer {
	if w, ok := ctx.Value(messagesKey{}).(io.Writer); ok {
		return w
	}
	return os.Stderr
}

// endProgress removes the progress line of a command that is now waiting for things to happen.
func endProgress(cmd *cobra.Command) {
	if w, ok := cmd.OutOrStdout().(afterProgress); ok {
		w.stop()
	}
}

// spin draws the progress line until stop is called, which erases it.
func spin(w io.Writer, what string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	began, frames := time.Now(), []rune("⠋⠙⠹⠸⠼⠴⠦⠧⠇⠏")
	var drawing sync.WaitGroup
	drawing.Go(func() {
		n := 0
		for pause := progressDelay; backoff.Sleep(ctx, pause) == nil; pause = 100 * time.Millisecond {
			fmt.Fprintf(w, "\r%c %s: working for %s%s", frames[n%len(frames)], what, time.Since(began).Truncate(time.Second), eraseLine)
			n++
		}
		if n > 0 {
			fmt.Fprint(w, "\r"+eraseLine)
		}
	})
	return sync.OnceFunc(func() {
		cancel()
		drawing.Wait()
	})
}
