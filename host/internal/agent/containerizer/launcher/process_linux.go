package launcher

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	goruntime "runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/spawn"
)

// osProcess is a mezzo-init. A signal sent through its pidfd reaches that process or none.
type osProcess struct {
	pid   int
	start uint64 // in ticks since boot; a later process with the same pid has another
	child bool   // it's a child of this agent, which must wait for it
	pidfd *os.File

	ensuring sync.Once // repeated kills share one ensureEnd
}

// forkProcess starts a program with these descriptors and namespace flags, in a cgroup of version 2 if there is one.
func forkProcess(path string, args, env []string, files []uintptr, flags uintptr, cgroup string) (*osProcess, error) {
	pid, pidfd, err := spawn.Command{Path: path, Args: args, Env: env, Files: files, Flags: flags}.Start(cgroup)
	if err != nil {
		return nil, err
	}
	p := &osProcess{pid: pid, child: true}
	if p.pidfd, err = pollable(pidfd); err == nil {
		p.start, err = startTime(pid)
	}
	if err != nil {
		_ = syscall.Kill(pid, syscall.SIGKILL)
		_, _ = syscall.Wait4(pid, nil, 0, nil)
		return nil, fmt.Errorf("hold the process: %w", err)
	}
	return p, nil
}

// calmInit keeps the Go runtime of the mezzo-init that f starts from waking up every 20 microseconds while it sets up the
// container. On a busy machine, that would take more CPU time than everything else it does. Threads inherit the slack of their
// timers from the thread that starts them, so mezzo-init's monitoring thread gets the agent's. mezzo-init then resets its own.
func calmInit(f func()) {
	const slack = 10 * time.Millisecond
	goruntime.LockOSThread()
	defer goruntime.UnlockOSThread()
	// Errors only make it slower.
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(slack), 0, 0, 0)
	f()
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 0, 0, 0, 0) // the default
}

// closesRanges reports whether the kernel has close_range, which came with Linux 5.9.
var closesRanges = sync.OnceValue(func() bool { return unix.CloseRange(math.MaxInt32, math.MaxInt32, 0) == nil })

// findProcess returns a process that an earlier agent started, or nil if it has ended.
func findProcess(pid int, start uint64, _ string) (*osProcess, error) {
	p, err := openProcess(pid)
	if errors.Is(err, os.ErrProcessDone) {
		return nil, nil //nolint:nilnil // see above
	}
	if err == nil && p.start != start { // another process has the number by now
		p.close()
		return nil, nil //nolint:nilnil // see above
	}
	return p, err
}

// openProcess returns the process that has an ID now, or os.ErrProcessDone.
func openProcess(pid int) (*osProcess, error) {
	p, err := holdProcess(pid)
	if err != nil {
		return nil, err
	}
	if p.start, err = startTime(pid); err == nil && !p.ended() {
		return p, nil
	}
	p.close()
	if err != nil && !isGone(err) {
		return nil, fmt.Errorf("look at process %d: %w", pid, err)
	}
	return nil, os.ErrProcessDone
}

// holdProcess is like openProcess, but doesn't read the start time.
func holdProcess(pid int) (*osProcess, error) {
	fd, err := unix.PidfdOpen(pid, 0)
	// If a thread has the number by now, older kernels answer EINVAL and newer ones ENOENT.
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) {
		return nil, os.ErrProcessDone
	}
	p := &osProcess{pid: pid}
	if err == nil {
		p.pidfd, err = pollable(fd)
	}
	if err != nil {
		return nil, fmt.Errorf("open process %d: %w", pid, err)
	}
	return p, nil
}

// isGone reports whether err means that the process has exited.
func isGone(err error) bool {
	return errors.Is(err, os.ErrProcessDone) || errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ESRCH)
}

// pollable returns a pidfd as a file, so that waiting for it doesn't block a thread.
func pollable(pidfd int) (*os.File, error) {
	if pidfd < 0 {
		return nil, errors.New("this kernel has no pidfds: Linux 5.4 or newer is needed")
	}
	if err := unix.SetNonblock(pidfd, true); err != nil {
		return nil, errors.Join(err, unix.Close(pidfd))
	}
	return os.NewFile(uintptr(pidfd), "pidfd"), nil
}

func (p *osProcess) number() int { return p.pid }

// signal sends a signal. It's no error if the process has ended.
func (p *osProcess) signal(s syscall.Signal) error {
	raw, err := p.pidfd.SyscallConn()
	if err != nil {
		return err
	}
	var sent error
	if err := raw.Control(func(fd uintptr) { sent = unix.PidfdSendSignal(int(fd), s, nil, 0) }); err != nil {
		return err
	}
	if errors.Is(sent, unix.ESRCH) {
		return nil
	}
	return sent
}

// wait returns when the process and everything in its pid namespace has ended, or with an error when ctx ends.
func (p *osProcess) wait(ctx context.Context) error {
	raw, err := p.pidfd.SyscallConn()
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = p.pidfd.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	if err := raw.Read(pidfdReadable); err != nil {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return err
	}
	if p.child {
		_, err = syscall.Wait4(p.pid, nil, 0, nil)
	}
	return err
}

// ended reports whether the process has ended. After close, it always returns true.
func (p *osProcess) ended() bool {
	raw, err := p.pidfd.SyscallConn()
	if err != nil {
		return true
	}
	ended := true
	_ = raw.Control(func(fd uintptr) { ended = pidfdReadable(fd) })
	return ended
}

// runs reports whether the process with this start time is still running.
func runs(pid int, start uint64) bool {
	p, err := findProcess(pid, start, "")
	if p == nil {
		return err != nil // if that can't be found out, assume it's running
	}
	p.close()
	return true
}

func pidfdReadable(fd uintptr) bool {
	list := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}} //nolint:gosec // a descriptor
	n, err := unix.Poll(list, 0)
	return err == nil && n == 1
}

func (p *osProcess) close() { _ = p.pidfd.Close() }

// startTime returns when a process started, in ticks since boot.
func startTime(pid int) (uint64, error) {
	// Every launch needs it several times, and procfs takes five times as long.
	fd, err := unix.Open("/proc/"+strconv.Itoa(pid)+"/stat", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd) //nolint:errcheck // only read
	var line [1024]byte
	n, err := unix.Read(fd, line[:])
	if err != nil {
		return 0, err
	}
	const startField = 19 // after the name, which can contain anything
	fields := bytes.Fields(line[bytes.LastIndexByte(line[:n], ')')+1 : n])
	if len(fields) <= startField {
		return 0, fmt.Errorf("/proc/%d/stat has no start time", pid)
	}
	return strconv.ParseUint(string(fields[startField]), 10, 64)
}

// findNamed finds the mezzo-inits that were started with this name as their argument.
func findNamed(name string) ([]*osProcess, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	var found []*osProcess
	for _, p := range all {
		if !runsAsAgent(p.PID) { // a task can make us wait for its start time and its arguments, or pose as a mezzo-init
			continue
		}
		// The start time comes first: if the number goes to another process meanwhile, findProcess notices.
		stat, err := p.Stat()
		if err != nil {
			continue
		}
		line, err := p.CmdLine()
		if err != nil || !slices.Equal(line, []string{initName, name}) {
			continue
		}
		if p, err := findProcess(p.PID, stat.Starttime, ""); err == nil && p != nil {
			found = append(found, p)
		}
	}
	return found, nil
}

// shortPath returns a path that leads to an open folder and is short, as the paths of sockets must be.
func shortPath(folder *os.File) string { return fmt.Sprintf("/proc/self/fd/%d", folder.Fd()) }

// reserve reserves disk space for a file, if the file system supports that.
func reserve(f *os.File, length int64) error {
	err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, length)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
		return nil
	}
	return err
}

// bootID returns an id that changes when the machine is restarted.
func bootID() (string, error) {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("read the boot id: %w", err)
	}
	return strings.TrimSpace(string(b)), nil
}

// isUnified reports whether a folder is a cgroup of version 2. Otherwise it's one of version 1.
func isUnified(folder string) (bool, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(folder, &fs); err != nil {
		return false, err
	}
	switch fs.Type {
	case unix.CGROUP2_SUPER_MAGIC:
		return true, nil
	case unix.CGROUP_SUPER_MAGIC:
		return false, nil
	default:
		return false, errors.New("it is not a cgroup's folder")
	}
}
