package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/sys/winenv"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// containerSandbox is where a container with an image sees its sandbox by default, as in Mesos.
const containerSandbox = `C:\mesos\sandbox`

// ownFiles returns what every container with an image has mounted.
func (m *merged) ownFiles(sandbox string) []isolator.Mount {
	return []isolator.Mount{{Type: "bind", Source: sandbox, Destination: m.sandboxInRoot}}
}

// shellLine returns the program and the argument vector that run a script.
func shellLine(script string) (path string, args []string) { return "cmd", isolator.Shell(script) }

func checkPriority([]containerizer.Rlimit) error { return nil }

// realPath returns a path without links, junctions and short names. It refuses shares and devices, such as \\localhost\C$, which are
// other names for the same files.
func realPath(path string) (string, error) {
	if len(filepath.VolumeName(path)) != len("C:") {
		return "", errors.New("the path doesn't begin with a drive letter")
	}
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return pathOf(f)
}

// refuseLinks returns an error if a path is missing or isn't its own realPath.
func refuseLinks(path string) error {
	real, err := realPath(path)
	if err == nil && real != path {
		return fmt.Errorf("the path leads through a symbolic link: use %s", real)
	}
	return err
}

func pathOf(f *os.File) (string, error) {
	buffer := make([]uint16, windows.MAX_LONG_PATH)
	_, err := windows.GetFinalPathNameByHandle(handleOf(f), &buffer[0], uint32(len(buffer)), 0)
	return strings.TrimPrefix(windows.UTF16ToString(buffer), `\\?\`), err
}

// holdPath keeps a resolved path open until ctx ends, so that nobody can rename or remove it or any folder above it. Windows follows links
// in the source of a mount, so another task could otherwise swap in a link after the path was checked.
func holdPath(ctx context.Context, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { closeFiles(f) })
	if now, err := pathOf(f); err != nil || now != path {
		return cmp.Or(err, fmt.Errorf("the path leads through a symbolic link: use %s", now))
	}
	return nil
}

func handleOf(f *os.File) windows.Handle { return windows.Handle(f.Fd()) }

// openRegular opens a file that a task may have replaced by a link to somebody else's. Unlike with os.OpenFile, the file can be
// renamed or removed while it's open.
func openRegular(path string, flags int) (*os.File, error) {
	folder, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	return folder.OpenFile(filepath.Base(path), flags, 0o644)
}

func openCached(path string) (*os.File, error) { return openRegular(path, os.O_RDONLY) }

// belongsTo is true for all files, because mezzo-fetch runs as the agent's user.
func belongsTo(os.FileInfo, uint32) bool { return true }

// inherited returns the handle that mezzo-fetch has for a file that it's started with.
func inherited(f *os.File, _ int) int { return int(f.Fd()) }

// talkToFetch starts mezzo-fetch, calls talk with its standard input and output, and ends it. Those fail once ctx ends.
// mezzo-fetch limits its own memory.
func (l *Launcher) talkToFetch(ctx context.Context, args, env []string, _ fetchLimits, more []*os.File, talk func(io.ReadWriter) error) error {
	ctx, kill := context.WithCancel(ctx)
	defer kill()
	cmd := exec.CommandContext(ctx, l.config.FetchPath) //nolint:gosec // it's next to the agent
	cmd.Args, cmd.Env, cmd.Dir = args, append(winenv.System(), env...), filepath.Dir(cmd.Path)
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.DETACHED_PROCESS}
	for _, f := range more {
		if err := windows.SetHandleInformation(handleOf(f), windows.HANDLE_FLAG_INHERIT, windows.HANDLE_FLAG_INHERIT); err != nil {
			return fmt.Errorf("start mezzo-fetch: %w", err)
		}
		cmd.SysProcAttr.AdditionalInheritedHandles = append(cmd.SysProcAttr.AdditionalInheritedHandles, syscall.Handle(f.Fd()))
	}
	to, inErr := cmd.StdinPipe()
	from, outErr := cmd.StdoutPipe()
	if err := cmp.Or(inErr, outErr, cmd.Start()); err != nil {
		return fmt.Errorf("start mezzo-fetch: %w", err)
	}
	err := talk(struct {
		io.Reader
		io.Writer
	}{from, to})
	kill()
	_ = cmd.Wait() // it has answered, or talk has failed
	return err
}

// closeFiles closes pipes and other handles, which may be nil.
func closeFiles(all ...*os.File) {
	for _, f := range all {
		_ = f.Close()
	}
}

// startTime returns when a running process was started.
func startTime(pid int) (uint64, error) {
	h, err := windows.OpenProcess(windows.SYNCHRONIZE|windows.PROCESS_QUERY_LIMITED_INFORMATION, false, uint32(pid))
	if err != nil {
		return 0, fmt.Errorf("open process %d: %w", pid, err)
	}
	defer windows.CloseHandle(h)
	if state, _ := windows.WaitForSingleObject(h, 0); state == windows.WAIT_OBJECT_0 {
		return 0, os.ErrProcessDone
	}
	var created, other windows.Filetime
	err = windows.GetProcessTimes(h, &created, &other, &other, &other)
	return uint64(created.Nanoseconds()), err
}

// runs reports whether the process with this start time is still running.
func runs(pid int, start uint64) bool {
	now, err := startTime(pid)
	return err == nil && now == start
}
