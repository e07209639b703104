package main

import (
	"errors"
	"math"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/plugins/internal/callfilter"
)

// forbidCalls forbids some system calls to the processes that this thread starts.
func forbidCalls(plan *initproto.Plan) error {
	if plan.Users != nil && plan.Users.NoSetID {
		if err := callfilter.ForbidSetID(); err != nil {
			return err
		}
	}
	if calls := forbiddenCalls(plan); calls != 0 {
		return callfilter.Forbid(calls)
	}
	return nil
}

// forbiddenCalls returns the calls with which the command could harm other tasks. The machine's root may use all of them.
func forbiddenCalls(plan *initproto.Plan) callfilter.Calls {
	// Root in a user namespace normally can't change a file's quota project. On an overlay it can, because the kernel uses the rights of
	// whoever mounted the overlay.
	const onFiles = callfilter.Projects | callfilter.Subvolumes | callfilter.Delays
	root := !plan.SwitchUser || plan.Root != nil && plan.UID == 0
	switch {
	case plan.Users != nil && root && !plan.Users.Confined:
		return onFiles
	case plan.Users != nil: // the team's other containers have the same IDs. Checks and sessions need setns.
		return callfilter.Keyrings | onFiles
	case !plan.Namespaces || root:
		return 0
	}
	calls := callfilter.SameUser | onFiles
	if plan.NoUserNamespaces { // so no profile decides
		calls |= callfilter.Counters
	}
	if plan.NoUserNamespaces && plan.Cgroup == "" {
		calls |= callfilter.UserNamespaces
	}
	return calls
}

// forbidRest forbids user namespaces from within the stage. forbidCalls can't if the stage starts in a cgroup, which needs clone3.
func (s *script) forbidRest(plan *initproto.Plan) {
	if plan.NoUserNamespaces && plan.Cgroup != "" && callfilter.Available() {
		s.filter("forbid system calls", callfilter.Program(callfilter.SameUser|callfilter.Projects|callfilter.Subvolumes|callfilter.UserNamespaces))
	}
}

// checkCalls has the kernel check system calls with a seccomp profile's program, if there is one.
func (s *script) checkCalls(program string) error {
	if program == "" {
		return nil
	}
	const size = int(unsafe.Sizeof(unix.SockFilter{}))
	filters := make([]unix.SockFilter, len(program)/size)
	if len(filters) == 0 || len(filters) > math.MaxUint16 {
		return errors.New("the seccomp profile has a wrong length")
	}
	copy(unsafe.Slice((*byte)(unsafe.Pointer(&filters[0])), len(filters)*size), program)
	s.filter("use the seccomp profile", filters)
	return nil
}

func (s *script) filter(what string, program []unix.SockFilter) {
	filter := &unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]} //nolint:gosec // callers check it
	s.must(what, unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW, address(s, filter))
}
