package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/jobs"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/winjob"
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
func (l *Launcher) talkToFetch(ctx context.Context, args, env []string, limits fetchLimits, more []*os.File, talk func(io.ReadWriter) error) error {
	job, err := winjob.New("")
	if err != nil {
		return err
	}
	end := sync.OnceFunc(func() { job.End(); job.Close() })
	defer end()
	if len(l.config.Fetcher.Programs) == 0 { // those may need more
		err = job.LimitMemory(limits.memory.Backstop())
	}
	stdin, to, inErr := os.Pipe()
	from, stdout, outErr := os.Pipe()
	defer closeFiles(to, from)
	command := jobs.OwnProgram(l.null, l.config.FetchPath, args...)
	command.Env, command.Jobs, command.Handles = append(command.Env, env...), []winjob.Job{job}, nil
	for _, f := range append([]*os.File{stdin, stdout, l.null}, more...) {
		command.Handles = append(command.Handles, handleOf(f))
	}
	var p *winjob.Process
	if err = cmp.Or(err, inErr, outErr); err == nil {
		p, err = command.Start()
	}
	closeFiles(stdin, stdout)
	if err != nil {
		return fmt.Errorf("start mezzo-fetch: %w", err)
	}
	defer p.Close()
	defer context.AfterFunc(ctx, end)()
	return talk(struct {
		io.Reader
		io.Writer
	}{from, to})
}

// closeFiles closes pipes and other handles, which may be nil.
func closeFiles(all ...*os.File) {
	for _, f := range all {
		_ = f.Close()
	}
}

// startTime returns when a running process was started.
func startTime(pid int) (uint64, error) {
	p, err := winjob.Find(pid)
	if p == nil {
		return 0, cmp.Or(err, os.ErrProcessDone)
	}
	defer p.Close()
	return p.Started(), nil
}

// runs reports whether the process with this start time is still running.
func runs(pid int, start uint64) bool {
	now, err := startTime(pid)
	return err == nil && now == start
}
