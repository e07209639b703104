package main

import (
	"errors"
	"math"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/filelimit"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// applyRights sets limits, capabilities and user, in an order in which each step is still permitted.
func (s *script) applyRights(plan *initproto.Plan, dieWithParent bool) error {
	if dieWithParent {
		s.try(unix.SYS_PRCTL, unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL))
	}
	s.forbidRest(plan)
	if !slices.ContainsFunc(plan.Rlimits, func(l initproto.Rlimit) bool { return l.Resource == unix.RLIMIT_NOFILE }) { // or it would undo raiseHardLimits
		s.try(unix.SYS_PRLIMIT64, 0, unix.RLIMIT_NOFILE, address(s, &filelimit.Inherited))
	}
	for _, l := range plan.Rlimits {
		s.must("set "+kernel.RlimitName(int(l.Resource)), unix.SYS_PRLIMIT64, 0, uintptr(l.Resource), address(s, &unix.Rlimit{Cur: l.Soft, Max: l.Hard}))
	}
	// Only no_new_privs permits it after the other rights are gone.
	if !plan.NoNewPrivs {
		if err := s.checkCalls(plan.Seccomp); err != nil {
			return err
		}
	}
	capabilities := capabilitiesUntilExec(plan)
	if capabilities != nil {
		s.dropBounding(capabilities.Bounding)
	}
	if plan.SwitchUser {
		if capabilities != nil {
			s.must("keep capabilities", unix.SYS_PRCTL, unix.PR_SET_KEEPCAPS, 1)
		}
		s.switchUser(plan.UID, plan.GID, plan.Groups)
	}
	if capabilities != nil {
		s.setCapabilities(capabilities)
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

// raiseHardLimits raises this process's hard limits to those of the plan. A command in a user namespace can't do that for itself, because
// it takes CAP_SYS_RESOURCE on the machine. The soft limits stay: they cap what a new user namespace can use of processes and signals.
func raiseHardLimits(limits []initproto.Rlimit) error {
	for _, l := range limits {
		var own unix.Rlimit
		err := unix.Getrlimit(int(l.Resource), &own)
		if err == nil && l.Hard > own.Max {
			err = unix.Setrlimit(int(l.Resource), &unix.Rlimit{Cur: own.Cur, Max: l.Hard})
		}
		if err != nil {
			return errors.New("raise " + kernel.RlimitName(int(l.Resource)) + ": " + err.Error())
		}
	}
	return nil
}

// capabilitiesUntilExec returns the plan's capabilities, plus CAP_BPF if the seccomp profile is loaded last. Any task can use up the machine's
// memory for compiled filters (net.core.bpf_jit_limit), and some kernels then load filters only for processes with CAP_BPF. The command
// doesn't get it: exec drops a capability that is neither inheritable nor in the bounding set.
func capabilitiesUntilExec(plan *initproto.Plan) *initproto.Capabilities {
	const bpf = 1 << unix.CAP_BPF
	c := initproto.Capabilities{Bounding: math.MaxUint64}
	if plan.Capabilities != nil {
		c = *plan.Capabilities
	} else if !plan.SwitchUser || plan.UID == 0 {
		return nil
	}
	if !plan.NoNewPrivs || plan.Seccomp == "" || (c.Permitted|c.Inheritable)&bpf != 0 || !hasCapability(unix.CAP_BPF) {
		return plan.Capabilities
	}
	c.Effective, c.Permitted, c.Bounding = c.Effective|bpf, c.Permitted|bpf, c.Bounding&^bpf
	return &c
}

// hasCapability reports whether this thread has a capability. Old kernels lack some, and so do agents in containers.
func hasCapability(n int) bool {
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return err == nil && sets[n/32].Permitted&(1<<(n%32)) != 0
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
