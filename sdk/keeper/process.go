//go:build linux

package keeper

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/internal/procstat"
)

// process identifies a process. It has the start time because process IDs are reused, and the boot ID because start times count from boot.
type process struct {
	pid     int
	started string // as the kernel writes it
	boot    string // empty if it's unknown, as with holders of earlier releases
}

// bootID returns an ID that changes when the machine reboots, or "" if it can't be read.
var bootID = sync.OnceValue(func() string {
	text, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(text))
})

func processOf(pid int) (process, error) {
	_, _, started := procstat.Read(pid)
	if started == "" {
		return process{}, fmt.Errorf("there is no process %d", pid)
	}
	return process{pid, started, bootID()}, nil
}

// String returns the process as it's stored in files.
func (p process) String() string { return fmt.Sprintln(p.pid, p.started, p.boot) }

// rebooted reports whether the machine has rebooted since the process started.
func (p process) rebooted() bool { return p.boot != "" && bootID() != "" && p.boot != bootID() }

func (p process) alive() bool {
	if p.rebooted() {
		return false
	}
	state, _, started := procstat.Read(p.pid)
	return started == p.started && !procstat.Ended(state)
}

// signal sends a signal to the process, but never to a later one with the same ID.
func (p process) signal(s syscall.Signal) error {
	found, _ := os.FindProcess(p.pid) // open it first, so the check and the signal reach the same process; never fails on Linux
	defer found.Release()             //nolint:errcheck // it only closes a descriptor
	if !p.alive() {
		return os.ErrProcessDone
	}
	return found.Signal(s)
}

// ended waits until the process has ended. It starts no goroutine, because a plugin waits for thousands of containers.
func (p process) ended(ctx context.Context) error {
	if pidfd, err := unix.PidfdOpen(p.pid, 0); err == nil {
		p.poll(ctx, pidfd)
	}
	for p.alive() {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// poll waits until the process or ctx has ended, and closes the process's pidfd. It returns early if it can't poll.
func (p process) poll(ctx context.Context, pidfd int) {
	_ = unix.SetNonblock(pidfd, true) // so that waiting needs no thread
	f := os.NewFile(uintptr(pidfd), "pidfd")
	defer f.Close() //nolint:errcheck // only polled
	defer context.AfterFunc(ctx, func() { _ = f.Close() })()
	raw, err := f.SyscallConn()
	const pause = 5 * time.Second // the pidfd doesn't become readable while one of the process's threads is stuck in the kernel
	for err == nil && p.alive() && f.SetReadDeadline(time.Now().Add(pause)) == nil {
		if !errors.Is(raw.Read(readable), os.ErrDeadlineExceeded) {
			return
		}
	}
}

func readable(fd uintptr) bool {
	n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0) //nolint:gosec // a descriptor
	return n > 0
}

// killSession kills all processes of the session that p leads, except for spared. It repeats this until none are left, or ctx
// ends. The kernel doesn't reuse a session's ID while the session has members.
func (p process) killSession(ctx context.Context, spared int) {
	for !p.rebooted() {
		if _, _, started := procstat.Read(p.pid); started != "" && started != p.started {
			return
		}
		var killed []process
		all, _ := filepath.Glob("/proc/[0-9]*")
		for _, entry := range all {
			pid, err := strconv.Atoi(filepath.Base(entry))
			// Don't read /proc for other containers' processes: on some kernels, they can block the read for as long as they like.
			if session, _ := unix.Getsid(pid); err != nil || pid == spared || session != p.pid {
				continue
			}
			state, session, started := procstat.Read(pid)
			if session != strconv.Itoa(p.pid) {
				continue
			}
			_ = syscall.Kill(pid, syscall.SIGKILL) // even if it looks dead, because only its first thread may have exited
			if !procstat.Ended(state) {
				killed = append(killed, process{pid: pid, started: started})
			}
		}
		if len(killed) == 0 {
			return
		}
		for _, k := range killed { // a task can make its processes survive SIGKILL for as long as it likes
			if k.ended(ctx) != nil {
				return
			}
		}
	}
}
