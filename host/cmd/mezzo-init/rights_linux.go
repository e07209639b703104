package main

import (
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/internal/filelimit"
)

// applyRights sets limits, capabilities and user, in an order in which each step is still permitted.
func (s *script) applyRights(plan *initproto.Plan, dieWithParent bool) error {
	if dieWithParent {
		s.try(unix.SYS_PRCTL, unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL))
	}
	s.forbidRest(plan)
	s.try(unix.SYS_PRLIMIT64, 0, unix.RLIMIT_NOFILE, address(s, &filelimit.Inherited))
	for _, l := range plan.Rlimits {
		s.must("set limit "+strconv.Itoa(int(l.Resource)), unix.SYS_PRLIMIT64, 0, uintptr(l.Resource), address(s, &unix.Rlimit{Cur: l.Soft, Max: l.Hard}))
	}
	// Only no_new_privs permits it after the other rights are gone.
	if !plan.NoNewPrivs {
		if err := s.checkCalls(plan.Seccomp); err != nil {
			return err
		}
	}
	if plan.Capabilities != nil {
		s.dropBounding(plan.Capabilities.Bounding)
	}
	if plan.SwitchUser {
		if plan.Capabilities != nil {
			s.must("keep capabilities", unix.SYS_PRCTL, unix.PR_SET_KEEPCAPS, 1)
		}
		s.switchUser(plan.UID, plan.GID, plan.Groups)
	}
	if plan.Capabilities != nil {
		s.setCapabilities(plan.Capabilities)
	}
	if dieWithParent { // again, because new IDs reset it
		s.try(unix.SYS_PRCTL, unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL))
	}
	if plan.NoNewPrivs {
		s.must("set no_new_privs", unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1)
		return s.checkCalls(plan.Seccomp)
	}
	return nil
}

func (s *script) switchUser(uid, gid uint32, groups []uint32) {
	var list uintptr
	if len(groups) > 0 {
		list = address(s, &groups[0])
	}
	s.must("set groups", unix.SYS_SETGROUPS, uintptr(len(groups)), list)
	s.must("set group", unix.SYS_SETGID, uintptr(gid))
	s.must("set user", unix.SYS_SETUID, uintptr(uid))
	s.try(unix.SYS_PRCTL, unix.PR_SET_DUMPABLE, 0) // new IDs reset it
}

// dropBounding removes all capabilities except those in keep from the bounding set.
func (s *script) dropBounding(keep uint64) {
	for n := uintptr(0); unix.Prctl(unix.PR_CAPBSET_READ, n, 0, 0, 0) != unix.EINVAL && n < 64; n++ { // those that the kernel knows
		if keep&(1<<n) == 0 {
			s.must("drop capabilities", unix.SYS_PRCTL, unix.PR_CAPBSET_DROP, n)
		}
	}
}

func (s *script) setCapabilities(c *initproto.Capabilities) {
	const what = "set capabilities"
	if c.NoRoot {
		const noRoot = 1<<0 | 1<<1 // SECBIT_NOROOT, and for good
		s.must(what, unix.SYS_PRCTL, unix.PR_SET_SECUREBITS, noRoot)
	}
	s.must(what, unix.SYS_CAPSET, address(s, &unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}), address(s, &[2]unix.CapUserData{
		{Effective: uint32(c.Effective), Permitted: uint32(c.Permitted), Inheritable: uint32(c.Inheritable)},
		{Effective: uint32(c.Effective >> 32), Permitted: uint32(c.Permitted >> 32), Inheritable: uint32(c.Inheritable >> 32)},
	}))
	s.must(what, unix.SYS_PRCTL, unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL)
	for n := range uintptr(64) {
		if c.Ambient&(1<<n) != 0 {
			s.must(what, unix.SYS_PRCTL, unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, n)
		}
	}
}
