//go:build linux

package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// These are the ioctls FIFREEZE and FITHAW.
const freezeRequest, thawRequest = 0xc0045877, 0xc0045878

// whileFrozen runs the callback while an image's file system is frozen, and returns how long the freeze lasted. The file must be
// the top folder of a mounted image. Never pass a volume that is a plain folder, because that would freeze the machine's disk.
func whileFrozen(ctx context.Context, top *os.File, do func() error) (paused time.Duration, _ error) {
	dismiss, err := startGuard(ctx, top)
	if err != nil {
		return 0, fmt.Errorf("start the process that thaws the volume after a crash: %w", err)
	}
	defer dismiss()
	began := time.Now()
	if err := unix.IoctlSetInt(int(top.Fd()), freezeRequest, 0); err != nil { //nolint:gosec // a descriptor
		return 0, fmt.Errorf("freeze the volume: %w", err)
	}
	err = do()
	if thawing := thaw(top); thawing != nil { // this fails if something else thawed the volume early, so the copy may be inconsistent
		err = errors.Join(err, fmt.Errorf("thaw the volume: %w", thawing))
	}
	return time.Since(began), err
}

func thaw(top *os.File) error { return unix.IoctlSetInt(int(top.Fd()), thawRequest, 0) } //nolint:gosec // a descriptor

// startGuard starts a process that thaws the file system if the plugin dies. Without this guard, the file system would stay frozen.
func startGuard(ctx context.Context, top *os.File) (dismiss func(), _ error) {
	fsfreeze, err := command(ctx, "fsfreeze")
	if err != nil {
		return nil, err
	}
	const script = `trap '' HUP INT TERM; read -r _ || exec "$0" --unfreeze /proc/self/fd/3`
	guard := exec.CommandContext(context.WithoutCancel(ctx), "/bin/sh", "-c", script, fsfreeze.Path) //nolint:gosec // fixed script and tool
	guard.ExtraFiles = []*os.File{top}
	guard.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // leave the plugin's process group, which the agent kills
	input, err := guard.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := guard.Start(); err != nil {
		return nil, err
	}
	moveToAgentsCgroups(guard.Process.Pid)
	return func() {
		_, _ = input.Write([]byte("\n")) // it fails only if the guard is gone
		_ = guard.Wait()
	}, nil
}

// moveToAgentsCgroups moves the guard process to the agent's cgroups, because the agent kills everything in the plugin's
// cgroups when the plugin ends. Errors are ignored, because the next Recover thaws the volume if the guard gets killed.
func moveToAgentsCgroups(pid int) {
	own, _ := os.ReadFile("/proc/self/cgroup")
	agents, _ := os.ReadFile("/proc/" + strconv.Itoa(os.Getppid()) + "/cgroup")
	for line := range strings.Lines(string(agents)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // ID, cgroup v1 controllers, path
		if len(fields) < 3 || strings.Contains(string(own), line) {
			continue
		}
		hierarchy := filepath.Join("/sys/fs/cgroup", fields[1])
		if _, err := os.Stat(filepath.Join(hierarchy, "cgroup.procs")); err != nil {
			hierarchy = "/sys/fs/cgroup/unified" // the cgroup v2 hierarchy, on a machine that also has v1
		}
		if members, err := os.OpenFile(filepath.Join(hierarchy, fields[2], "cgroup.procs"), os.O_WRONLY, 0); err == nil {
			_, _ = members.WriteString(strconv.Itoa(pid))
			_ = members.Close()
		}
	}
}

// copyOf is an extended attribute on an unfinished copy of a volume. It names the source volume, which may be frozen.
const copyOf = "trusted.mezzo.copy_of"

// thawOriginal thaws the source volume of a leftover, unfinished copy, in case the guard process died along with the plugin.
func (v *Volumes) thawOriginal(ctx context.Context, draft string) {
	name := attribute(draft, copyOf)
	image := filepath.Join(v.folder, name)
	if info, err := os.Stat(image); err != nil || info.IsDir() {
		return
	}
	top, err := v.open(ctx, image)
	if err != nil {
		v.logger.Error("volume may still be frozen", "volume", name, "error", err)
		return
	}
	defer top.Close()
	if thaw(top) == nil {
		v.logger.Warn("volume thawed after a crash", "volume", name)
	}
}
