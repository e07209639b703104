// Package cli is the frame of the command line, and the commands that use the masters' API. Commands parse flags, print
// tables, and leave the work to other packages.
//
// Both mezzo and mezzod link this package. So it must import neither the daemons nor the job scheduler.
package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/internal/savedlogin"
)

// Exit codes that scripts can rely on, besides 0 for success. `mezzo run` exits with the exit code of its task.
const (
	ExitFailed      = 1
	exitUsage       = 2
	exitInterrupted = 130
	exitNotRead     = 141 // what a shell reports for a program killed by SIGPIPE
)

// ExitError ends the program with an exit code and prints nothing.
type ExitError int

func (e ExitError) Error() string { return fmt.Sprintf("exit status %d", int(e)) }

// UsageError is an invalid command line.
type UsageError struct{ Err error }

func (e UsageError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e UsageError) Unwrap() error { return e.Err }

// clientGCPercent lets most commands end before they collect garbage: nearly all that they allocate is in use until then.
const clientGCPercent = 800

// Main runs the command that the program's arguments name. It exits if that fails.
func Main(root *cobra.Command) {
	// When nobody reads the output any more (as after `| head`), writing returns an error instead of killing the
	// process. Commands can then clean up, and daemons keep running.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	chosen, _, err := root.Find(os.Args[1:])
	daemon := err == nil && chosen.GroupID == DaemonGroup
	if !daemon {
		debug.SetGCPercent(clientGCPercent)
	}
	ctx, stop := signal.NotifyContext(context.Background(), stopSignals(daemon)...)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return // without stop, which waits for another thread for each signal
	}
	interrupted := ctx.Err() != nil && !daemon
	stop()
	var code ExitError
	var usage UsageError
	switch {
	case errors.As(err, &code):
		if runtime.GOOS != "windows" {
			code = min(code, 255) // a task on Windows may exit with 256, which would become 0
		}
		os.Exit(int(code))
	case errors.As(err, &usage):
		fmt.Fprintf(os.Stderr, "mezzo: %s\nSee '%s --help'.\n", escapeLines(err.Error()), cmd.CommandPath())
		os.Exit(exitUsage)
	case interrupted:
		fmt.Fprintln(os.Stderr, "mezzo: interrupted")
		os.Exit(exitInterrupted)
	case errors.Is(err, syscall.EPIPE):
		os.Exit(exitNotRead)
	case !daemon:
		err = savedlogin.Advise(err)
	}
	fmt.Fprintf(os.Stderr, "mezzo: %s\n", escapeLines(err.Error()))
	os.Exit(ExitFailed)
}

// stopSignals returns the signals that stop the command. SIGHUP doesn't stop daemons: it makes them reload their
// configuration, so it must not kill them either if it comes too early.
func stopSignals(daemon bool) []os.Signal {
	if !daemon {
		return interrupts()
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	return []os.Signal{os.Interrupt, syscall.SIGTERM}
}

// interrupts returns the signals that stop commands other than daemons.
func interrupts() []os.Signal {
	if signal.Ignored(syscall.SIGHUP) { // as nohup does
		return []os.Signal{os.Interrupt, syscall.SIGTERM}
	}
	return []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGHUP}
}
