package main

import (
	"errors"
	"math"
	"strconv"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// The stage is the time between fork and exec in which the command's process sets its own limits and rights; see script.

// needsStage reports whether the plan has limits or rights that only the command's own process can set. A visitor always needs it,
// because it has descriptors of the machine's folders. So does a search of another user's PATH, which must not have our rights.
func needsStage(plan *initproto.Plan) bool {
	return len(plan.Rlimits) > 0 || plan.Capabilities != nil || plan.NoNewPrivs || plan.Seccomp != "" || plan.Users != nil ||
		plan.Outside() || plan.Cgroup != "" || plan.Root != nil && len(plan.Root.Start) > 0 || plan.SwitchUser && !isPath(plan.Path)
}

// spawnStage starts a process that sets its own limits and rights, and becomes the command. It returns when the process has its own
// session. If a later step fails, the process says why and exits.
//
// The container may be running already. It can't trace or read the process, which is as undumpable as mezzo-init until it executes the
// command. No earlier step uses a path.
func spawnStage(plan *initproto.Plan, files []uintptr) (pid int, err error) {
	if plan.Users != nil {
		if err := raiseHardLimits(plan.Rlimits); err != nil {
			return 0, err
		}
	}
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, errors.New("make a socket: " + err.Error())
	}
	ours, theirs := ends[0], ends[1]
	defer closeAll(ours)
	s := newScript()
	s.resetSignals()
	if makesUsers(plan) {
		s.try(unix.SYS_CLOSE, uintptr(ours))
		s.try(unix.SYS_READ, uintptr(theirs), address(s, new(byte)), 1) // until it has IDs
	}
	s.detach(plan, files, theirs)
	if plan.Users != nil { // only now, or the container could stop it while we wait
		s.switchUser(0, 0, nil)
	}
	if err = s.command(plan, diesWithParent(plan)); err == nil {
		err = asOwnerOfUsers(plan, func() (err error) {
			if pid, err = s.fork(cloneFlags(plan), cgroupFD); err != nil {
				return errors.New("start the command's process: " + err.Error())
			}
			return nil
		})
	}
	closeAll(theirs)
	if err != nil {
		return 0, err
	}
	if err := mapUsers(plan, pid); err != nil {
		_ = unix.Kill(pid, unix.SIGKILL)
		return 0, err
	}
	_ = unix.Shutdown(ours, unix.SHUT_WR)
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		_, err = unix.Read(ours, make([]byte, 1)) // until the process has closed its end
	}
	return pid, nil
}

// become replaces this process by the command. It returns only if the steps can't be prepared.
func become(plan *initproto.Plan) error {
	s := newScript()
	s.resetSignals()
	if err := s.command(plan, false); err != nil {
		return err
	}
	s.run()
	return nil
}

func cloneFlags(plan *initproto.Plan) (flags uint64) {
	if makesUsers(plan) {
		flags |= unix.CLONE_NEWUSER
	}
	if plan.Cgroup != "" {
		flags |= unix.CLONE_INTO_CGROUP
		if plan.Root != nil {
			flags |= unix.CLONE_NEWCGROUP
		}
	}
	return flags
}

// resetSignals gives all signals their default effect, and unblocks them.
func (s *script) resetSignals() {
	const last, setLen = 64, 8
	nothing := address(s, new([4]uint64)) // an empty set, and a struct sigaction with SIG_DFL
	for signal := uintptr(1); signal <= last; signal++ {
		s.try(unix.SYS_RT_SIGACTION, signal, nothing, 0, setLen)
	}
	s.must("unblock signals", unix.SYS_RT_SIGPROCMASK, unix.SIG_SETMASK, nothing, 0, setLen)
}

// detach starts a session, copies files to the descriptors 0, 1 and 2, and closes all others. files[i] must be at least i.
func (s *script) detach(plan *initproto.Plan, files []uintptr, socket int) {
	s.must("start a session", unix.SYS_SETSID)
	for i, fd := range files {
		if what := "set descriptor " + strconv.Itoa(i); fd == uintptr(i) {
			s.must(what, unix.SYS_FCNTL, fd, unix.F_SETFD, 0) // keep it open
		} else {
			s.must(what, unix.SYS_DUP3, fd, uintptr(i))
		}
	}
	if plan.Terminal {
		s.must("take the terminal", unix.SYS_IOCTL, 0, unix.TIOCSCTTY, 1)
	}
	s.try(unix.SYS_CLOSE, uintptr(socket))
	if ownUsers >= 0 { // only now, or the container's root could stop it while we wait
		s.must("join the user namespace", unix.SYS_SETNS, uintptr(ownUsers), unix.CLONE_NEWUSER)
	}
	// Exec would close them too late: the program's path could lead through /proc/self/fd to the machine's files.
	if plan.Root == nil {
		s.try(unix.SYS_CLOSE, uintptr(realProc))      //nolint:gosec // -1 fails
		s.try(unix.SYS_CLOSE_RANGE, 3, math.MaxInt32) // it needs Linux 5.9; images need a newer one anyway
	} else {
		s.must("close descriptors", unix.SYS_CLOSE_RANGE, 3, math.MaxInt32)
	}
}

// command adds the steps that set the plan's rights, run its Start hooks, and execute its command.
func (s *script) command(plan *initproto.Plan, dieWithParent bool) error {
	if err := s.applyRights(plan, dieWithParent); err != nil {
		return err
	}
	if plan.Root != nil {
		for _, h := range plan.Root.Start {
			if err := s.hook(h, withPid(h.State, unix.Getpid())); err != nil {
				return err
			}
		}
	}
	return s.execute(plan.Path, plan.Args, plan.Env)
}

// hook runs a hook with the container's state on standard input.
func (s *script) hook(h initproto.Hook, state string) error {
	return s.inChild(hookFailure(h), func() error {
		const what = "pass the container's state to a hook"
		s.try(unix.SYS_CLOSE, 0)
		s.must(what, unix.SYS_MEMFD_CREATE, address(s, new(byte)))
		s.must(what, unix.SYS_PWRITE64, 0, address(s, unsafe.StringData(state)), uintptr(len(state)))
		return s.execute(h.Path, h.Args, h.Env)
	})
}
