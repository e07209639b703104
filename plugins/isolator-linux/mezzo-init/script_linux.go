package main

import (
	"runtime"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// script is a list of system calls that turn a process into a command. Package syscall can't set limits, capabilities or seccomp
// filters between fork and exec, and starting another Go program for that would add milliseconds to each launch.
//
// A forked copy of a Go program has no working runtime. So everything is prepared first, and the functions that run in the copy
// allocate nothing and never grow the stack.
type script struct {
	steps  []step
	kept   []any // what the steps' arguments point to
	path   [unix.PathMax]byte
	status syscall.WaitStatus // of the last hook
	opened []int              // see open
	socket uintptr            // see awaitRelease
	held   int                // how many steps come before the release
}

// step is a system call, unless it has a program.
type step struct {
	call    uintptr
	args    [5]uintptr
	program *program
	failure string // what the process says before it exits; if it's empty, the step may fail
	skip    int    // for a fork: how many of the following steps only the child takes
}

// program is what execvp(3) needs.
type program struct {
	name, folders string
	search        bool
	args, env     uintptr
}

// reasons are the texts of error numbers.
var reasons [unix.EHWPOISON + 1]string

var listReasons = sync.OnceFunc(func() {
	for n := range reasons[1:] {
		reasons[n+1] = syscall.Errno(n + 1).Error()
	}
})

func newScript() *script {
	listReasons()
	return &script{steps: make([]step, 0, 128)}
}

// must adds a call. If it fails, the process says what it was trying to do, and exits.
func (s *script) must(what string, call uintptr, args ...uintptr) {
	s.try(call, args...)
	s.steps[len(s.steps)-1].failure = what
}

// try adds a call that may fail.
func (s *script) try(call uintptr, args ...uintptr) {
	next := step{call: call}
	copy(next.args[:], args)
	s.steps = append(s.steps, next)
}

// address turns a pointer into an argument for a call. The script keeps the value alive.
func address[T any](s *script, p *T) uintptr {
	s.kept = append(s.kept, p)
	return uintptr(unsafe.Pointer(p))
}

// execute adds a step that executes a program. A name without a slash is looked up in the PATH of env.
func (s *script) execute(name string, args, env []string) error {
	c, err := syscall.SlicePtrFromStrings(append([]string{name}, args...))
	if err != nil {
		return executeError(name, err)
	}
	e, err := syscall.SlicePtrFromStrings(env)
	if err != nil {
		return executeError(name, err)
	}
	p := &program{name: name, args: address(s, &c[1]), env: address(s, &e[0])}
	if p.folders, p.search = searchPath(env); isPath(name) {
		p.search = false
	} else if !p.search || name == "" {
		return executeError(name, unix.ENOENT)
	}
	s.steps = append(s.steps, step{program: p, failure: cannotExecute(name)})
	return nil
}

// inChild adds steps that run in a child process. The parent waits for the child, and exits if it failed.
func (s *script) inChild(failure string, add func() error) error {
	s.must("start a process", unix.SYS_CLONE, uintptr(unix.SIGCHLD))
	fork := len(s.steps) - 1
	err := add()
	s.steps[fork].skip = len(s.steps) - 1 - fork
	s.must(failure, unix.SYS_WAIT4, 0, address(s, &s.status)) // run fills in the child
	return err
}

// cloneArgs is the kernel's struct clone_args.
type cloneArgs struct{ flags, _, _, _, signal, stack, stackSize, _, _, _, cgroup uint64 }

// fork runs the script in a new process, and returns its ID. flags are those of clone(2), and cgroup is the folder for
// CLONE_INTO_CGROUP. CLONE_VM saves copying this process's memory. The caller must then keep the script alive while the process runs it.
func (s *script) fork(flags uint64, cgroup int) (int, error) {
	args := &cloneArgs{flags: flags &^ unix.CLONE_VM, signal: uint64(unix.SIGCHLD), cgroup: uint64(cgroup)} //nolint:gosec // a descriptor
	if flags&unix.CLONE_VM != 0 && sharesMemory {
		stack := new([2048]byte) // the linker checks that the functions need far less
		args.flags, args.stack, args.stackSize = flags, uint64(address(s, stack)), uint64(len(stack))
	}
	call, first, second := uintptr(unix.SYS_CLONE), uintptr(args.flags|args.signal), uintptr(args.stack+args.stackSize)
	if flags&unix.CLONE_INTO_CGROUP != 0 {
		call, first, second = unix.SYS_CLONE3, address(s, args), unsafe.Sizeof(*args)
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	all, before := allSignals(), unix.Sigset_t{}
	if err := unix.PthreadSigmask(unix.SIG_SETMASK, &all, &before); err != nil { // Go's signal handlers must not run in the child
		return 0, err
	}
	pid := cloneAndRun(call, first, second, s)
	_ = unix.PthreadSigmask(unix.SIG_SETMASK, &before, nil) // the same call has just succeeded
	runtime.KeepAlive(s)
	if pid < 0 {
		return 0, syscall.Errno(-pid)
	}
	return pid, nil
}

func allSignals() (set unix.Sigset_t) {
	for i := range set.Val {
		set.Val[i] = ^set.Val[i]
	}
	return set
}

// run carries out the steps. It doesn't return.
//
//go:nosplit
//go:norace
func (s *script) run() {
	for i := 0; i < len(s.steps); i++ {
		next := &s.steps[i]
		result, errno := uintptr(0), unix.EINTR
		for errno == unix.EINTR {
			if next.program != nil {
				errno = s.search(next.program)
			} else {
				result, _, errno = syscall.RawSyscall6(next.call, next.args[0], next.args[1], next.args[2], next.args[3], next.args[4], 0)
			}
		}
		if i+1 == s.held && result != 1 {
			break
		}
		if next.failure != "" && (errno != 0 || s.status != 0) {
			s.report(i, errno)
			break
		}
		if result != 0 && next.skip > 0 {
			i += next.skip
			s.steps[i+1].args[0] = result
		}
	}
	for {
		_, _, _ = syscall.RawSyscall6(unix.SYS_EXIT_GROUP, failedStatus, 0, 0, 0, 0, 0)
	}
}

// search tries to execute the program from each folder of PATH. It returns only if none works.
//
//go:nosplit
//go:norace
func (s *script) search(p *program) syscall.Errno {
	found := unix.ENOENT
	for from, to := 0, 0; to <= len(p.folders); from, to = to+1, to+1 {
		for p.search && to < len(p.folders) && p.folders[to] != ':' {
			to++
		}
		errno := unix.ENAMETOOLONG
		if n := copy(s.path[:], p.folders[from:to]); n+len(p.name)+2 <= len(s.path) {
			if n > 0 {
				s.path[n] = '/'
				n++
			}
			s.path[n+copy(s.path[n:], p.name)] = 0
			_, _, errno = syscall.RawSyscall6(unix.SYS_EXECVE, uintptr(unsafe.Pointer(&s.path)), p.args, p.env, 0, 0, 0)
		}
		if !p.search {
			return errno
		}
		switch errno {
		case unix.ENOENT, unix.ENOTDIR, unix.ELOOP, unix.ESTALE, unix.ENODEV, unix.ETIMEDOUT, unix.ENOTCONN, unix.EIO: // or the folder is dead
		case unix.EACCES, unix.ENAMETOOLONG:
			found = errno
		default:
			return errno
		}
	}
	return found
}

// report says why a step has failed.
//
//go:nosplit
//go:norace
func (s *script) report(step int, errno syscall.Errno) {
	fd, start, end := uintptr(2), "mezzo-init: ", "\n"
	if step < s.held {
		fd, start, end = s.socket, string(initproto.ReplyError), ""
	}
	say(fd, start)
	say(fd, s.steps[step].failure)
	if errno != 0 && int(errno) < len(reasons) { //nolint:gosec // small numbers
		say(fd, ": ")
		say(fd, reasons[errno])
	}
	say(fd, end)
}

//go:nosplit
//go:norace
func say(fd uintptr, text string) {
	_, _, _ = syscall.RawSyscall6(unix.SYS_WRITE, fd, uintptr(unsafe.Pointer(unsafe.StringData(text))), uintptr(len(text)), 0, 0, 0)
}
