//go:build linux && amd64

package linux

import (
	"encoding/binary"
	"testing"
	"unsafe"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// decide runs a program for a system call, as the kernel would.
func decide(t *testing.T, program string, call uint32, args ...uint64) uint32 {
	t.Helper()
	return decideFor(t, unix.AUDIT_ARCH_X86_64, program, call, args...)
}

// decideFor is like decide, for a call of any architecture.
func decideFor(t *testing.T, architecture uint32, program string, call uint32, args ...uint64) uint32 {
	t.Helper()
	raw := unsafe.Slice((*bpf.RawInstruction)(unsafe.Pointer(unsafe.StringData(program))), len(program)/8)
	instructions, ok := bpf.Disassemble(raw)
	if !ok {
		t.Fatal("the program has unknown instructions")
	}
	vm, err := bpf.NewVM(instructions)
	if err != nil {
		t.Fatal(err)
	}
	data := make([]byte, 64) // the kernel's struct seccomp_data, but with numbers as bpf.VM reads them
	binary.BigEndian.PutUint32(data, call)
	binary.BigEndian.PutUint32(data[4:], architecture)
	for i, a := range args {
		binary.BigEndian.PutUint32(data[16+8*i:], uint32(a))
		binary.BigEndian.PutUint32(data[20+8*i:], uint32(a>>32))
	}
	result, err := vm.Run(data)
	if err != nil {
		t.Fatal(err)
	}
	return uint32(result)
}

func TestDefaultProfile(t *testing.T) {
	t.Parallel()
	const allow, denied, missing = unix.SECCOMP_RET_ALLOW, unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM), unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)
	program := func(capabilities ...string) string {
		profile, err := seccomp.GetDefaultProfile(&specs.Spec{Process: &specs.Process{Capabilities: &specs.LinuxCapabilities{Bounding: capabilities}}})
		if err != nil {
			t.Fatal(err)
		}
		text, err := compileProfile(profile)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	usual, admin := program("CAP_CHOWN", "CAP_SYS_CHROOT"), program("CAP_SYS_ADMIN")
	for _, c := range []struct {
		name        string
		call        uint32
		args        []uint64
		want, admin uint32
	}{
		{"write", unix.SYS_WRITE, nil, allow, allow},
		{"mount", unix.SYS_MOUNT, nil, denied, allow},
		{"setns", unix.SYS_SETNS, nil, denied, allow},
		{"add_key", unix.SYS_ADD_KEY, nil, denied, denied},
		{"pidfd_getfd", unix.SYS_PIDFD_GETFD, nil, denied, denied},
		{"a process", unix.SYS_CLONE, []uint64{uint64(unix.SIGCHLD)}, allow, allow},
		{"a user namespace", unix.SYS_CLONE, []uint64{unix.CLONE_NEWUSER}, denied, allow},
		{"clone3", unix.SYS_CLONE3, nil, missing, allow},
		{"a TCP socket", unix.SYS_SOCKET, []uint64{unix.AF_INET}, allow, allow},
		{"a socket to the hypervisor", unix.SYS_SOCKET, []uint64{unix.AF_VSOCK}, denied, denied},
		{"the same with bits that the kernel ignores", unix.SYS_SOCKET, []uint64{1<<32 | unix.AF_VSOCK}, denied, denied},
		{"personality", unix.SYS_PERSONALITY, []uint64{8}, allow, allow},
		{"personality of write", unix.SYS_PERSONALITY, []uint64{unix.SYS_WRITE}, denied, denied},
		{"personality of close", unix.SYS_PERSONALITY, []uint64{unix.SYS_CLOSE}, denied, denied},
		{"high half of an argument", unix.SYS_PERSONALITY, []uint64{1<<32 | 8}, denied, denied},
		{"write of the x32 ABI", 0x40000000 | unix.SYS_WRITE, nil, missing, missing},
	} {
		if got := decide(t, usual, c.call, c.args...); got != c.want {
			t.Errorf("%s: %#x, want %#x", c.name, got, c.want)
		}
		if got := decide(t, admin, c.call, c.args...); got != c.admin {
			t.Errorf("%s, with CAP_SYS_ADMIN: %#x, want %#x", c.name, got, c.admin)
		}
	}
	t.Logf("%d instructions", len(usual)/8)
}

func TestProfileOperators(t *testing.T) {
	t.Parallel()
	errno := uint(unix.ENOSYS)
	rule := func(op specs.LinuxSeccompOperator, value, two uint64) specs.LinuxSyscall {
		return specs.LinuxSyscall{
			Names: []string{"dup", "no_such_call"}, Action: specs.ActAllow, Args: []specs.LinuxSeccompArg{{Index: 1, Value: value, ValueTwo: two, Op: op}},
		}
	}
	for _, c := range []struct {
		rule    specs.LinuxSyscall
		yes, no []uint64
	}{
		{rule(specs.OpEqualTo, 5, 0), []uint64{5}, []uint64{4, 5 | 1<<32}},
		{rule(specs.OpNotEqual, 5, 0), []uint64{4, 5 | 1<<32}, []uint64{5}},
		{rule(specs.OpLessThan, 5, 0), []uint64{4}, []uint64{5, 1 << 32}},
		{rule(specs.OpLessEqual, 5, 0), []uint64{5}, []uint64{6}},
		{rule(specs.OpGreaterThan, 5, 0), []uint64{6, 1 << 32}, []uint64{5}},
		{rule(specs.OpGreaterEqual, 5, 0), []uint64{5}, []uint64{4}},
		{rule(specs.OpMaskedEqual, 0b1110, 0b0110), []uint64{0b0110, 0b0111}, []uint64{0b0100, 0b0010, 0b1110, 0}},
	} {
		program, err := compileProfile(&specs.LinuxSeccomp{DefaultAction: specs.ActErrno, DefaultErrnoRet: &errno, Syscalls: []specs.LinuxSyscall{c.rule}})
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range c.yes {
			if got := decide(t, program, unix.SYS_DUP, 0, v); got != unix.SECCOMP_RET_ALLOW {
				t.Errorf("%s: %#b gives %#x", c.rule.Args[0].Op, v, got)
			}
		}
		for _, v := range c.no {
			if got := decide(t, program, unix.SYS_DUP, 0, v); got != unix.SECCOMP_RET_ERRNO|uint32(unix.ENOSYS) {
				t.Errorf("%s: %#b gives %#x", c.rule.Args[0].Op, v, got)
			}
		}
	}
}

// Every program can make the calls of the 32-bit architecture, which have other numbers. That must not get it around a profile's rules.
func TestProfileThatAllowsByDefault(t *testing.T) {
	t.Parallel()
	const unshare32 = 310
	for _, action := range []specs.LinuxSeccompAction{specs.ActAllow, specs.ActLog} {
		program, err := compileProfile(&specs.LinuxSeccomp{
			DefaultAction: action, Syscalls: []specs.LinuxSyscall{{Names: []string{"unshare"}, Action: specs.ActErrno}},
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := decideFor(t, unix.AUDIT_ARCH_I386, program, unshare32, unix.CLONE_NEWUSER); got != unix.SECCOMP_RET_ERRNO|uint32(unix.ENOSYS) {
			t.Errorf("%s: a 32-bit unshare gives %#x", action, got)
		}
	}
}
