//go:build unix

package main

import (
	"errors"
	"os"
	"slices"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/containerizer/initproto"
)

// stageFD is the descriptor from which the stage reads the plan.
const stageFD = 3

// spawnStage starts this program again with stageArg, and sends it the plan through a pipe. Its descriptors are files, the
// pipe, and more.
func spawnStage(plan *initproto.Plan, files []uintptr, more ...uintptr) (int, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return 0, errors.New("make a pipe: " + err.Error())
	}
	self, err := stageProgram(plan)
	if err != nil {
		return 0, errors.New("find mezzo-init: " + err.Error())
	}
	attributes := &syscall.SysProcAttr{Setsid: true, Setctty: plan.Terminal}
	dieWithParent(attributes, plan)
	enterUsers(attributes, plan)
	enterCgroup(attributes, plan)
	var pid int
	err = asOwnerOfUsers(plan, func() (err error) {
		pid, err = syscall.ForkExec(self, []string{"mezzo-init", stageArg}, &syscall.ProcAttr{
			Env: os.Environ(), Files: slices.Concat(files, []uintptr{r.Fd()}, more), Sys: attributes,
		})
		return err
	})
	_ = r.Close()
	if err != nil {
		_ = w.Close()
		return 0, executeError(self, err)
	}
	if err = mapLate(plan, pid); err == nil {
		needed := *plan
		needed.Note = ""
		_, err = w.Write(initproto.AppendPlan(nil, &needed))
	}
	_ = w.Close()
	if err != nil {
		return 0, errors.New("send the plan to the command's process: " + err.Error())
	}
	return pid, nil
}

// stage reads the plan from the pipe, sets limits and rights, and becomes the command. It doesn't return.
func stage() {
	pipe := os.NewFile(stageFD, "plan")
	syscall.CloseOnExec(stageFD)
	plan, err := readPlan(pipe)
	if err == nil && plan.Late {
		err = enterLate(plan)
	}
	if err == nil {
		err = become(plan, os.Getppid())
	}
	complain(err.Error())
	os.Exit(failedStatus)
}

// become replaces this process by the command. It returns only if that fails. first is the container's first process.
func become(plan *initproto.Plan, first int) error {
	if err := applyRights(plan); err != nil {
		return err
	}
	if plan.Root != nil {
		if err := runHooks(plan.Root.Start, first); err != nil {
			return err
		}
	}
	path, err := lookUp(plan.Path, plan.Env)
	if err == nil {
		err = syscall.Exec(path, plan.Args, plan.Env)
	}
	return executeError(plan.Path, err)
}
