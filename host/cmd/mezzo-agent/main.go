//go:build windows

// Command mezzo-agent is `mezzo agent` without the master and the other commands, which saves memory. It's the program of the
// Windows service.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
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
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	if err := onInterrupt(stop); err != nil {
		return err
	}
	o, err := daemon.LoadAgent(path, os.Stderr)
	if err != nil {
		return err
	}
	return daemon.RunAgent(ctx, o)
}

// onInterrupt calls stop after Ctrl-C, or when the console is closed. os/signal would keep a thread waiting for that, but Windows
// starts one when it happens.
func onInterrupt(stop func()) error {
	handler := windows.NewCallback(func(event uint32) (handled uintptr) {
		stop()
		if event != windows.CTRL_C_EVENT && event != windows.CTRL_BREAK_EVENT {
			time.Sleep(time.Hour) // Windows ends the process as soon as this returns
		}
		return 1
	})
	if ok, _, err := windows.NewLazySystemDLL("kernel32.dll").NewProc("SetConsoleCtrlHandler").Call(handler, 1); ok == 0 {
		return fmt.Errorf("handle Ctrl-C: %w", err)
	}
	return nil
}
