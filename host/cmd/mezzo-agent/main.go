//go:build windows

// Command mezzo-agent is `mezzo agent` without the master and the other commands, which saves memory. It's the program of the
// Windows service.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/daemon"
)

const usage = `Usage: mezzo-agent [--service] FILE

Runs an agent with the settings in the file's agent block. With --service, it runs as a Windows service, which install.ps1
sets up. For everything else, use mezzo.
`

func main() {
	var err error
	switch args := os.Args[1:]; {
	case len(args) == 2 && args[0] == "--service":
		err = daemon.RunService(args[1])
	case len(args) == 1 && !strings.HasPrefix(args[0], "-"):
		err = runInConsole(args[0])
	default:
		fmt.Fprint(os.Stderr, usage)
		os.Exit(2)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "mezzo-agent:", err)
		os.Exit(1)
	}
}

func runInConsole(path string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	o, err := daemon.LoadAgent(path, os.Stderr)
	if err != nil {
		return err
	}
	return daemon.RunAgent(ctx, o)
}
