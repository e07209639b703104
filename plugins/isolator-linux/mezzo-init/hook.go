//go:build unix

package main

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// runHooks runs hooks one after the other, each with the container's state on standard input. pid is the container's first process.
func runHooks(hooks []initproto.Hook, pid int) error {
	for _, h := range hooks {
		if err := runHook(h, withPid(h.State, pid)); err != nil {
			return err
		}
	}
	return nil
}

func runHook(h initproto.Hook, state string) error {
	r, w, err := os.Pipe()
	if err != nil {
		return errors.New("make a pipe: " + err.Error())
	}
	pid, err := syscall.ForkExec(h.Path, h.Args, &syscall.ProcAttr{Env: h.Env, Files: []uintptr{r.Fd(), 1, 2}})
	_ = r.Close()
	if err == nil {
		_, _ = w.WriteString(state) // fails if the hook doesn't read it
	}
	_ = w.Close()
	if err != nil {
		return executeError(h.Path, err)
	}
	if status := reap(pid); !status.Exited() || status.ExitStatus() != 0 {
		return errors.New(hookFailure(h))
	}
	return nil
}

func hookFailure(h initproto.Hook) string {
	return "'" + h.Path + "', which an isolator runs before the command, failed"
}

// withPid adds a process ID to a container's state, which is a JSON object with other members.
func withPid(state string, pid int) string {
	return strings.TrimSuffix(state, "}") + `,"pid":` + strconv.Itoa(pid) + "}"
}
