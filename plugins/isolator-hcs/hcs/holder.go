//go:build windows

package hcs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/Microsoft/hcsshim"
	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// holdCommand is the argument that turns this program into a holder. The container's name follows, for people who list processes.
const holdCommand = "hold"

// holder boots a container, runs the command when asked, copies its output to the sandbox, and writes down how it ended.
type holder struct {
	container
	System  hcsshim.ContainerConfig
	Command hcsshim.ProcessConfig
	Sandbox string
	Pipes   pipes
	// WrongBuild is what to say if Windows refuses the image's version.
	WrongBuild string

	pins []windows.Handle
}

// spawn starts the holder's process. It's recorded before it learns what to do, so one that Cleanup can't find does nothing.
func (h *holder) spawn() error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.Create(h.path(logFile))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(program, holdCommand, h.Name)
	cmd.Stderr, cmd.Dir = log, filepath.VolumeName(h.Folder)+`\` // a working directory can't be removed
	// The host ends everything in the plugin's job object along with the plugin.
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.CREATE_BREAKAWAY_FROM_JOB | windows.DETACHED_PROCESS}
	orders, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("start a process to hold the container: %w", err)
	}
	defer cmd.Process.Release()
	defer orders.Close()
	p := process{PID: uint32(cmd.Process.Pid)}
	handled := cmd.Process.WithHandle(func(handle uintptr) { p.Started, err = startTime(windows.Handle(handle)) })
	if err = errors.Join(handled, err); err == nil {
		err = h.write(holderFile, p)
	}
	if err == nil {
		_ = json.NewEncoder(orders).Encode(h) // fails if it has ended, which Launch notices
	}
	return err
}

// Main does nothing in the plugin's own process. In one that was started as a holder, it runs the holder and then exits.
func Main() {
	if len(os.Args) != 3 || os.Args[1] != holdCommand {
		return
	}
	var h holder
	err := json.NewDecoder(os.Stdin).Decode(&h)
	if err == nil {
		err = h.hold(context.Background())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func (h *holder) hold(ctx context.Context) error {
	status, err := h.run(ctx)
	if h.has(killedFile) {
		status, err = isolator.ExitStatus{Signal: int(syscall.SIGKILL), Known: true}, nil
	}
	if err != nil {
		if err := h.write(failedFile, err.Error()); err != nil {
			return err
		}
	}
	if err := h.terminate(ctx); err != nil {
		return err
	}
	h.unpinFolders()
	return h.write(statusFile, status)
}

// run returns when the command has ended, or with an error if it hasn't started.
func (h *holder) run(ctx context.Context) (status isolator.ExitStatus, err error) {
	if err := h.pinFolders(); err != nil {
		return status, err
	}
	stdout, stderr, err := h.openOutput()
	if err != nil {
		return status, err
	}
	stdin, err := h.Pipes.serve(h.Command)
	if err != nil {
		return status, err
	}
	system, err := h.boot()
	if err != nil {
		return status, err
	}
	stopped := whenDone(func() { _ = system.Wait() })
	size, _ := h.Scratch.Size()
	if err := h.write(createdFile, size); err != nil {
		return status, err
	}
	_ = until(ctx, func() (bool, error) { return h.has(startFile) || h.has(killedFile) || isClosed(stopped), nil })
	if !h.has(startFile) || h.has(killedFile) {
		return status, errors.New("the container has stopped before its command was started")
	}
	c, err := startCommand(system, h.Command, stdin, stdout, stderr)
	if err != nil {
		return status, err
	}
	if err := h.write(startedFile, c.process.Pid()); err != nil {
		return status, err
	}
	status = c.wait(stopped)
	if h.terminate(ctx) == nil { // which ends the processes that the command has left, and so their output
		c.drain()
	}
	return status, nil
}

// openOutput opens the files in the sandbox. They can still be renamed and removed, and no link leads out of the sandbox.
func (h *holder) openOutput() (stdout, stderr io.Writer, err error) {
	sandbox, err := os.OpenRoot(h.Sandbox)
	if err != nil {
		return nil, nil, err
	}
	defer sandbox.Close()
	if stdout, err = sandbox.OpenFile("stdout", os.O_WRONLY|os.O_APPEND, 0); err == nil {
		stderr, err = sandbox.OpenFile("stderr", os.O_WRONLY|os.O_APPEND, 0)
	}
	return stdout, stderr, err
}

// The errors of HCS that need an explanation.
const (
	errWrongBuild   = syscall.Errno(0xC0370101)
	errNoHypervisor = syscall.Errno(0xC0370102)
)

// boot creates and starts the container. Its handle stays open until the process exits.
func (h *holder) boot() (hcsshim.Container, error) {
	system, err := hcsshim.CreateContainer(h.Name, &h.System)
	if err == nil {
		err = system.Start()
	}
	switch code := errorCode(err); {
	case err == nil:
		return system, nil
	case code == errWrongBuild:
		return nil, errors.New(h.WrongBuild)
	case code == errNoHypervisor:
		return nil, errors.New("start the container: Hyper-V isn't running (run Install-WindowsFeature Hyper-V and restart the machine; " +
			"a virtual machine also needs nested virtualization)")
	default:
		return nil, fmt.Errorf("start the container: %w", err)
	}
}

// errorCode returns the number of an error of HCS, or 0. Each has two forms, which differ in one bit.
func errorCode(err error) (code syscall.Errno) {
	if wrapper, ok := errors.AsType[*hcsshim.ContainerError](err); ok {
		err = wrapper.Err
	}
	if !errors.As(err, &code) {
		return 0
	}
	return code | 0x40000000
}
