//go:build unix && !linux

package main

import (
	"errors"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// The stage is a second mezzo-init that sets the command's limits, which must not apply to the first one, and becomes the command.
const (
	stageArg = "stage"
	stageFD  = 3 // where it reads the plan
)

func init() { //nolint:gochecknoinits // other systems have no such process
	if len(os.Args) == 2 && os.Args[1] == stageArg {
		complain(stage().Error())
		os.Exit(failedStatus)
	}
}

func needsStage(plan *initproto.Plan) bool { return len(plan.Rlimits) > 0 }

// spawnStage starts the stage, and sends it the plan.
func spawnStage(plan *initproto.Plan, files []uintptr) (int, error) {
	self, err := os.Executable()
	if err != nil {
		return 0, errors.New("find mezzo-init: " + err.Error())
	}
	r, w, err := os.Pipe()
	if err != nil {
		return 0, errors.New("make a pipe: " + err.Error())
	}
	defer w.Close()
	pid, err := syscall.ForkExec(self, []string{"mezzo-init", stageArg}, &syscall.ProcAttr{
		Env: os.Environ(), Files: slices.Concat(files, []uintptr{r.Fd()}), Sys: &syscall.SysProcAttr{Setsid: true},
	})
	_ = r.Close()
	if err != nil {
		return 0, executeError(self, err)
	}
	if _, err := w.Write(initproto.AppendPlan(nil, plan)); err != nil {
		return 0, errors.New("send the plan to the command's process: " + err.Error())
	}
	return pid, nil
}

// stage returns only if it fails.
func stage() error {
	syscall.CloseOnExec(stageFD)
	plan, err := readPlan(os.NewFile(stageFD, "plan"))
	if err != nil {
		return err
	}
	for _, l := range plan.Rlimits {
		limit := unix.Rlimit{}
		setRlimit(&limit.Cur, l.Soft)
		setRlimit(&limit.Max, l.Hard)
		if err := unix.Setrlimit(int(l.Resource), &limit); err != nil {
			return errors.New("set " + kernel.RlimitName(int(l.Resource)) + ": " + err.Error())
		}
	}
	path, err := lookUp(plan.Path, plan.Env)
	if err == nil {
		err = syscall.Exec(path, plan.Args, plan.Env)
	}
	return executeError(plan.Path, err)
}

// setRlimit sets a limit's field, whose type differs between systems.
func setRlimit[T int64 | uint64](dst *T, v uint64) { *dst = T(v) }
