package main

import (
	"errors"
	"math"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/internal/callfilter"
)

// forbidCalls forbids some system calls to the processes that this thread starts, unless they run as root. With them, a task could
// harm other tasks.
func forbidCalls(plan *initproto.Plan) error {
	if !plan.Namespaces || !plan.SwitchUser || plan.Late { // the thread still has the filter then
		return nil
	}
	calls := callfilter.SameUser | callfilter.Projects | callfilter.Subvolumes
	if plan.NoUserNamespaces && plan.Cgroup == "" {
		calls |= callfilter.UserNamespaces
	}
	return callfilter.Forbid(calls)
}

// forbidRest forbids user namespaces from within the stage. forbidCalls can't if the stage starts in a cgroup, which needs clone3.
func forbidRest(plan *initproto.Plan) error {
	if !plan.NoUserNamespaces || plan.Cgroup == "" {
		return nil
	}
	return callfilter.Forbid(callfilter.SameUser | callfilter.Projects | callfilter.Subvolumes | callfilter.UserNamespaces)
}

// checkCalls has the kernel check the system calls of this thread, and of the processes that it starts.
func checkCalls(program string) error {
	if program == "" {
		return nil
	}
	const size = int(unsafe.Sizeof(unix.SockFilter{}))
	filters := make([]unix.SockFilter, len(program)/size)
	if len(filters) == 0 || len(filters) > math.MaxUint16 {
		return errors.New("the seccomp profile has a wrong length")
	}
	copy(unsafe.Slice((*byte)(unsafe.Pointer(&filters[0])), len(filters)*size), program)
	if err := callfilter.Install(filters); err != 0 {
		return errors.New("use the seccomp profile: " + err.Error())
	}
	return nil
}
