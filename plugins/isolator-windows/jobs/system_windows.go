package jobs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/internal/sys/winenv"
	"github.com/mezzo-cluster/mezzo/internal/sys/winjob"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// lookUp finds a program as cmd.exe does: in the working directory, and then in the command's own PATH.
func lookUp(program, dir string, env []string) (string, error) {
	if program == "cmd" { // always use the system's cmd.exe, never one from the working directory or PATH
		system, err := windows.GetSystemDirectory()
		return filepath.Join(system, "cmd.exe"), err
	}
	paths := []string{program}
	for _, v := range env {
		if name, list, _ := strings.Cut(v, "="); strings.EqualFold(name, "PATH") && filepath.Base(program) == program {
			for _, folder := range filepath.SplitList(list) {
				paths = append(paths, filepath.Join(folder, program))
			}
		}
	}
	for _, path := range paths {
		if !filepath.IsAbs(path) {
			path = filepath.Join(dir, path)
		}
		if found, err := exec.LookPath(path); err == nil {
			return found, nil
		}
	}
	return "", exec.ErrNotFound
}

// ownProgram returns a command that runs mezzo-init, without a console, input or output.
func (r *Runtime) ownProgram(args ...string) winjob.Command {
	return winjob.Command{
		Path: r.initPath, Line: isolator.CommandLine(append([]string{"mezzo-init"}, args...)), Dir: filepath.Dir(r.initPath), Env: winenv.System(),
		Handles: slices.Repeat([]windows.Handle{handleOf(r.null)}, 3), Flags: windows.DETACHED_PROCESS | outlive,
	}
}

// outlive is the flag that lets a new process outlive the plugin. Without it, the process would stay in the plugin's
// job object, which the host kills along with the plugin.
const outlive = windows.CREATE_BREAKAWAY_FROM_JOB

// final adds the code FailedPrecondition to an error that has none, so that the agent reports the error instead of retrying.
func final(err error) error {
	if err != nil && sdk.CodeOf(err) == sdk.Unknown {
		return &sdk.Error{Code: sdk.FailedPrecondition, Err: err}
	}
	return err
}

func handleOf(f *os.File) windows.Handle { return windows.Handle(f.Fd()) }

func closeFiles(all ...*os.File) {
	for _, f := range all {
		_ = f.Close()
	}
}

// storeNote puts an encoded initclient.Note into shared memory. The memory exists as long as any process holds a handle to it.
func storeNote(text string) (*os.File, error) {
	data := []byte(text + "\n") // add a newline, because shared memory can't have size 0
	memory, err := windows.CreateFileMapping(windows.InvalidHandle, nil, windows.PAGE_READWRITE, 0, uint32(len(data)), nil)
	if err != nil {
		return nil, fmt.Errorf("keep the container's environment: %w", err)
	}
	return os.NewFile(uintptr(memory), "note"), copyNote(memory, data, windows.WriteProcessMemory)
}

// copyNote reads or writes a note's shared memory. Pass ReadProcessMemory to read it into data, or WriteProcessMemory to write data to it.
func copyNote(memory windows.Handle, data []byte, move func(windows.Handle, uintptr, *byte, uintptr, *uintptr) error) error {
	view, err := windows.MapViewOfFile(memory, windows.FILE_MAP_WRITE, 0, 0, uintptr(len(data)))
	if err != nil {
		return err
	}
	return errors.Join(move(windows.CurrentProcess(), view, &data[0], uintptr(len(data)), nil), windows.UnmapViewOfFile(view))
}

// openOutput opens stdout or stderr in a sandbox. It doesn't follow links out of the sandbox, because a task may have planted them.
func openOutput(sandbox, name string) (*os.File, error) {
	folder, err := os.OpenRoot(sandbox)
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	return folder.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0)
}
