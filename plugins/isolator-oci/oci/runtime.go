//go:build linux

package oci

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/cgroupdir"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// runtime is an OCI runtime that has, or will have, one container.
type runtime struct {
	Path    string
	Options []string
	Root    string // has a folder for each container
	OwnRoot bool   // the container's folder is the runtime's root; false for containers of earlier releases
	ID      string // the container's
	Cgroup  string // the runtime's own cgroup for the container, at the top of each hierarchy
	Log     string
}

// state returns the folder in which the runtime keeps its state. Containers don't share it: crun caches seccomp filters there, and
// one that was cut short, for example by a full disk, would make everybody's launches fail.
func (r runtime) state() string {
	if r.OwnRoot {
		return r.folder()
	}
	return r.Root
}

// folder returns the container's folder.
func (r runtime) folder() string { return filepath.Join(r.Root, r.ID) }

// command returns a call of the runtime. It runs in the caller's session, so that it ends with the container.
func (r runtime) command(ctx context.Context, args ...string) *exec.Cmd {
	all := append([]string{}, r.Options...)
	all = append(all, "--root", r.state(), "--log", r.Log, "--log-format", "json")
	cmd := exec.CommandContext(ctx, r.Path, append(all, args...)...)
	// Without _LIBCONTAINER_STATEDIR, crun would leave its mounts in /tmp; see removeFolder.
	cmd.Env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "_LIBCONTAINER_STATEDIR=" + r.folder()}
	cmd.Dir = "/"
	cmd.WaitDelay = time.Second // a process that it left may hold the output open
	return cmd
}

// call runs a command of the runtime on the container. The log keeps only what the last call wrote.
func (r runtime) call(ctx context.Context, name string, args ...string) error {
	var out bytes.Buffer
	cmd := r.command(ctx, append([]string{name}, args...)...)
	cmd.Stdout, cmd.Stderr = &out, &out
	_ = os.Truncate(r.Log, 0) // it may be missing
	if err := cmd.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return r.failure(name, err, out.String())
	}
	return nil
}

// failure returns the error of a command, with the runtime's last message from its log, or else from its output.
func (r runtime) failure(command string, err error, output string) error {
	text, _ := os.ReadFile(r.Log) // a missing file counts as empty
	words := lastWords(string(text))
	if words == "" {
		words = lastWords(output)
	}
	if words == "" {
		return fmt.Errorf("%s %s: %w", r.Path, command, err)
	}
	return fmt.Errorf("%s %s: %s (%w)", r.Path, command, words, err)
}

// lastWords returns the last message in a log, as a single line of limited length.
func lastWords(log string) string {
	const most = 1000
	last := ""
	for line := range strings.Lines(log) {
		var entry struct{ Msg string }
		if json.Unmarshal([]byte(line), &entry) == nil {
			line = entry.Msg
		}
		if line = strings.Join(strings.Fields(line), " "); line != "" {
			last = line
		}
	}
	if len(last) > most {
		last = strings.ToValidUTF8(last[:most], "") + "..."
	}
	return last
}

// signal sends a signal to the container's first process.
func (r runtime) signal(ctx context.Context, s syscall.Signal) error {
	return r.call(ctx, "kill", r.ID, strconv.Itoa(int(s)))
}

// remove removes the container, whose processes have ended, from the runtime. Nothing is left of it even if the runtime doesn't work.
func (r runtime) remove(ctx context.Context) error {
	const patience = 10 * time.Second
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := r.call(ctx, "delete", "--force", r.ID)
	if _, e := os.Lstat(filepath.Join(r.state(), r.ID)); err != nil && errors.Is(e, fs.ErrNotExist) {
		err = nil // the runtime doesn't know it
	}
	if e := r.removeFolder(); e != nil {
		err = errors.Join(err, e)
	}
	for _, folder := range r.cgroups() {
		err = errors.Join(err, removeCgroup(ctx, folder))
	}
	return err
}

// removeFolder removes the container's folder. Whenever crun starts, it briefly mounts its own binary on a file in that folder. If
// it's killed at that moment, the mount stays behind.
func (r runtime) removeFolder() error {
	entries, _ := os.ReadDir(r.folder()) // RemoveAll reports what's wrong
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "crun.") {
			_ = unix.Unmount(filepath.Join(r.folder(), e.Name()), unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW) // it may not be mounted
		}
	}
	return os.RemoveAll(r.folder())
}

// removeCgroup kills the processes in a cgroup, and removes it. A runtime that was killed halfway leaves processes that only its cgroups
// know about. A task can cause this with a huge /etc/passwd.
func removeCgroup(ctx context.Context, folder string) error {
	for pause := time.Millisecond; ; pause *= 2 {
		err := os.Remove(folder)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if !errors.Is(err, syscall.EBUSY) {
			return err
		}
		_ = cgroupdir.Kill(folder) // Remove reports what's wrong
		if backoff.Sleep(ctx, pause) != nil {
			return err
		}
	}
}

const cgroupTop = "/sys/fs/cgroup"

// cgroups returns the folders of the runtime's own cgroups for the container.
func (r runtime) cgroups() []string {
	found, _ := filepath.Glob(filepath.Join(cgroupTop, "*", r.Cgroup)) // the pattern is valid
	if own := filepath.Join(cgroupTop, r.Cgroup); exists(own) {
		found = append(found, own)
	}
	return found
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// move moves the container's processes to other cgroups. It moves every process in the runtime's cgroups, plus the pids in more.
func (r runtime) move(to []string, more ...int) error {
	pids := map[string]bool{}
	for _, pid := range more {
		pids[strconv.Itoa(pid)] = true
	}
	for _, folder := range r.cgroups() {
		text, err := os.ReadFile(filepath.Join(folder, "cgroup.procs"))
		if err != nil {
			return err
		}
		for _, pid := range strings.Fields(string(text)) {
			pids[pid] = true
		}
	}
	for _, folder := range to {
		for pid := range pids {
			if err := os.WriteFile(filepath.Join(folder, "cgroup.procs"), []byte(pid), 0); err != nil && !errors.Is(err, syscall.ESRCH) {
				return fmt.Errorf("put the container into its cgroup: %w", err)
			}
		}
	}
	return nil
}
