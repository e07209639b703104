package spawn

import (
	"cmp"
	"errors"
	"os"
	"runtime"
	"slices"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/filelimit"
)

// CloseOnExec is the flag that all sockets must be created with. Start can't hold syscall.ForkLock while it waits, so a descriptor that is
// marked close-on-exec after it's created could leak into the new process.
const CloseOnExec = syscall.SOCK_CLOEXEC

// Command is a program to start in a new session, with / as its working directory.
type Command struct {
	Path      string
	Args, Env []string
	// Files become the process's descriptors, starting at 0.
	Files []uintptr
	// Flags are the clone(2) flags for new namespaces. User namespaces aren't supported.
	Flags uintptr
}

// Start starts the command in the v2 cgroup with the given path, or in this process's cgroups if the path is "". It returns once the new
// process has called exec. The caller must close pidfd, which is -1 if the kernel doesn't support pidfds.
func (c Command) Start(cgroup string) (pid, pidfd int, err error) {
	folder := noCgroup
	if cgroup != "" {
		opened, err := os.Open(cgroup)
		if err != nil {
			return 0, -1, err
		}
		defer opened.Close() //nolint:errcheck // nothing is written through it
		folder = int(opened.Fd())
	}
	if !hasClone {
		return c.forkExec(folder)
	}
	pid, pidfd, err = c.start(folder)
	// Linux 5.4 lacks CLONE_CLEAR_SIGHAND, and seccomp filters often deny clone3. Only cgroups need it.
	if folder == noCgroup && (errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EPERM)) {
		return c.forkExec(folder)
	}
	return pid, pidfd, err
}

// noCgroup stands for this process's cgroups, in place of a cgroup's descriptor.
const noCgroup = -1

// forkExec is like start, but can stop all goroutines until the new process has called exec.
func (c Command) forkExec(cgroup int) (pid, pidfd int, err error) {
	pidfd = -1
	sys := &syscall.SysProcAttr{Setsid: true, Cloneflags: c.Flags, PidFD: &pidfd, UseCgroupFD: cgroup != noCgroup, CgroupFD: cgroup}
	pid, err = syscall.ForkExec(c.Path, c.Args, &syscall.ProcAttr{Dir: "/", Env: c.Env, Files: c.Files, Sys: sys})
	return pid, pidfd, err
}

// step is a system call: its number and four arguments.
type step [5]uintptr

// child holds all the memory that the kernel and the new process access. The process runs no Go code.
type child struct {
	args   struct{ flags, pidfd, _, _, signal, _, _, _, _, _, cgroup uint64 } // the kernel's struct clone_args
	pidfd  int32
	failed int // the negated error number of the step that has failed
	steps  []step
	pinned runtime.Pinner
}

func address[T any](c *child, p *T) uintptr {
	c.pinned.Pin(p)
	return uintptr(unsafe.Pointer(p))
}

func (c Command) start(cgroup int) (pid, pidfd int, err error) {
	files := slices.Clone(c.Files)
	for n, fd := range files {
		if fd >= uintptr(len(files)) {
			continue
		}
		moved, err := unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, len(files)) // or an earlier dup3 could overwrite it
		if err != nil {
			return 0, -1, err
		}
		defer unix.Close(moved)   //nolint:errcheck // nothing is written through it
		files[n] = uintptr(moved) //nolint:gosec // a descriptor
	}
	p := &child{}
	defer p.pinned.Unpin()
	if err := p.plan(c, files); err != nil {
		return 0, -1, err
	}
	// If the cgroup runs out of memory, CLONE_VFORK keeps the kernel from killing the new process along with us, since we share its memory.
	// With CLONE_FILES, the process doesn't keep copies of our descriptors open while it waits for a CPU.
	const shared = unix.CLONE_VM | unix.CLONE_VFORK | unix.CLONE_FILES
	p.args.flags = uint64(c.Flags) | shared | unix.CLONE_CLEAR_SIGHAND | unix.CLONE_PIDFD
	p.args.pidfd, p.args.signal = uint64(address(p, &p.pidfd)), uint64(unix.SIGCHLD)
	if cgroup != noCgroup {
		p.args.flags, p.args.cgroup = p.args.flags|unix.CLONE_INTO_CGROUP, uint64(cgroup) //nolint:gosec // a descriptor
	}
	switch pid = await(unix.SYS_CLONE3, address(p, &p.args), unsafe.Sizeof(p.args), &p.steps[0], &p.failed); {
	case pid < 0:
		return 0, -1, syscall.Errno(-pid)
	case p.failed < 0:
		_, _ = unix.Wait4(pid, nil, 0, nil) // it's exiting
		_ = unix.Close(int(p.pidfd))
		return 0, -1, syscall.Errno(-p.failed)
	}
	return pid, int(p.pidfd), nil
}

// plan lists what the new process does. The last step returns only if it fails.
func (p *child) plan(c Command, files []uintptr) error {
	paths, pathErr := syscall.SlicePtrFromStrings([]string{"/", c.Path})
	args, argErr := syscall.SlicePtrFromStrings(c.Args)
	env, envErr := syscall.SlicePtrFromStrings(c.Env)
	if err := cmp.Or(pathErr, argErr, envErr); err != nil {
		return err
	}
	p.steps = []step{{unix.SYS_UNSHARE, unix.CLONE_FILES}, {unix.SYS_SETSID}, {unix.SYS_CHDIR, address(p, paths[0])}}
	for n, fd := range files {
		p.steps = append(p.steps, step{unix.SYS_DUP3, fd, uintptr(n)}) //nolint:gosec // an index
	}
	var now unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &now); err == nil && now.Cur == filelimit.Inherited.Hard-1 { // package syscall has raised it
		p.steps = append(p.steps, step{unix.SYS_PRLIMIT64, 0, unix.RLIMIT_NOFILE, address(p, &unix.Rlimit{Cur: filelimit.Inherited.Soft, Max: now.Max})})
	}
	p.steps = append(p.steps, step{unix.SYS_EXECVE, address(p, paths[1]), address(p, &args[0]), address(p, &env[0])})
	return nil
}

// await calls clone, and lets other goroutines and the collector run meanwhile.
//
//go:nosplit
//go:norace
func await(call, first, second uintptr, steps *step, failed *int) int {
	enterBlockingCall()
	pid := clone(call, first, second, steps, failed)
	leaveCall()
	return pid
}

// The runtime promises to keep these two: https://go.dev/issue/67401.

//go:linkname enterBlockingCall runtime.entersyscallblock
func enterBlockingCall()

//go:linkname leaveCall runtime.exitsyscall
func leaveCall()
