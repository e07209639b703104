package main

import (
	"errors"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/plugins/internal/replace"
)

// replaceFiles carries out initproto.ReplaceFiles. It runs in a separate mezzo-init that has entered the container.
func replaceFiles(plan *initproto.Plan) error {
	if len(plan.Args)%2 != 0 || len(plan.Args) < 4 || len(plan.Env) != 2 {
		return errors.New("the arguments must be the signals, and the path and the content of each file")
	}
	if plan.Cgroup != "" { // so the files are charged to the container
		if err := writeIn(cgroupFD, "cgroup.procs", "0"); err != nil {
			return err
		}
	}
	c := replace.Container{Proc: int(realProc), First: plan.Env[0], Sandbox: plan.Env[1], Owner: plan.MachineID(plan.UID)}
	for rest := plan.Args[2:]; len(rest) > 0; rest = rest[2:] {
		if err := c.File(rest[0], rest[1]); err != nil {
			return err
		}
	}
	unhandled, err := c.Notify(strings.Fields(plan.Args[1]))
	if unhandled != "" {
		return errors.New(initproto.Unhandled + unhandled)
	}
	return err
}
