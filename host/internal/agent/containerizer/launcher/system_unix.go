//go:build unix

package launcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/internal/sys/plainfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
)

// containerSandbox is where a container with its own root filesystem sees its sandbox by default, as in Mesos.
const containerSandbox = "/mnt/mesos/sandbox"

// shellLine returns the program and the argument vector that run a script.
func shellLine(script string) (path string, args []string) {
	return "/bin/sh", []string{"sh", "-c", script}
}

// realPath returns a path without links.
var realPath = filepath.EvalSymlinks

// refuseLinks returns an error if a clean, absolute path is missing or leads through a link. It doesn't read the link. Tasks see the error,
// and a link to /proc would show them the names of other tasks' files.
func refuseLinks(path string) error {
	for end := 1; end <= len(path); end++ {
		if end < len(path) && path[end] != '/' {
			continue
		}
		info, err := plainfile.Lstat(path[:end])
		if err != nil {
			return err
		}
		if info.Mode()&os.ModeSymlink != 0 {
			return fmt.Errorf("%s is a symbolic link: use the path that it leads to", path[:end])
		}
	}
	return nil
}

// holdPath does nothing on Unix, where mounts don't follow links.
func holdPath(context.Context, string) error { return nil }

// openRegular opens a file that a task may have replaced by a link to somebody else's.
var openRegular = plainfile.OpenOwn

// openCached opens a file in the cache. It belongs to a task's user, who could put a lease on it: a blocking open would then take 45
// seconds.
func openCached(path string) (*os.File, error) {
	return plainfile.Open(path, os.O_RDONLY|syscall.O_NOFOLLOW)
}

func belongsTo(info os.FileInfo, uid uint32) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Uid == uid
}

// inherited returns the descriptor that mezzo-fetch has for the nth of the files that it's started with.
func inherited(_ *os.File, n int) int { return 3 + n }

// talkToFetch starts mezzo-fetch, calls talk with its standard input and output, and then stops it. Reads and writes fail once ctx ends.
// On Unix, mezzo-fetch limits its own memory.
func (l *Launcher) talkToFetch(ctx context.Context, args, env []string, limits fetchLimits, more []*os.File, talk func(io.ReadWriter) error) error {
	ours, theirs, err := proc.SocketPair()
	if err != nil {
		return err
	}
	defer ours.Close() //nolint:errcheck // mezzo-fetch ends when it's closed
	files := []uintptr{theirs.Fd(), theirs.Fd(), l.null.Fd()}
	for _, f := range more {
		files = append(files, f.Fd())
	}
	var flags uintptr
	if l.config.Namespaces {
		flags = fetchNamespaces
	}
	p, err := proc.Fork(l.config.FetchPath, args, env, files, flags, "")
	_ = theirs.Close()
	if err != nil {
		return fmt.Errorf("start mezzo-fetch: %w", err)
	}
	defer p.Close()
	defer context.AfterFunc(ctx, func() { _ = ours.SetDeadline(time.Unix(1, 0)) })()
	if err = moveToCgroups(p.PID, limits.cgroups); err == nil {
		err = talk(ours)
	}
	ending, stop := context.WithTimeout(context.Background(), initclient.KillPatience)
	defer stop()
	return errors.Join(err, p.Signal(syscall.SIGKILL), p.Wait(ending))
}

// moveToCgroups moves mezzo-fetch, with all its threads, into cgroups of either version.
func moveToCgroups(pid int, folders []string) error {
	for _, folder := range folders {
		if err := os.WriteFile(folder+"/cgroup.procs", []byte(strconv.Itoa(pid)), 0); err != nil {
			return fmt.Errorf("put mezzo-fetch into the task group's cgroup: %w", err)
		}
	}
	return nil
}

// startTime returns when a running process was started, and runs whether the process with this start time is still running.
var startTime, runs = proc.StartTime, proc.Runs
