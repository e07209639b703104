//go:build linux

package gpu

import (
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// refuseShortAttributes makes bpf(2) fail on this thread if the attribute buffer is smaller than what some kernels write
// to it. It assumes a little-endian machine.
func refuseShortAttributes() error {
	// "number" and "size" are offsets in struct seccomp_data. "written" is where the query's revision field ends.
	const number, size, written = 0, 32, 64
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: number},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_BPF, Jf: 3},
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: size},
		{Code: unix.BPF_JMP | unix.BPF_JGE | unix.BPF_K, K: written, Jt: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EFAULT)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); errno != 0 {
		return errno
	}
	return nil
}

// Linux 6.17 to 7.1 answer a query with 64 bytes, even if the caller's buffer is smaller.
func TestQueryHasRoomForTheAnswer(t *testing.T) {
	t.Parallel()
	folder, ok := newCgroup(t, "/sys/fs/cgroup", unix.CGROUP2_SUPER_MAGIC)
	if !ok {
		if folder, ok = newCgroup(t, "/sys/fs/cgroup/unified", unix.CGROUP2_SUPER_MAGIC); !ok {
			t.Fatal("this machine has no cgroups of version 2")
		}
	}
	limitDevices(t, folder)
	runtime.LockOSThread() // the thread exits with the test, so its seccomp filter can't affect other tests
	if err := refuseShortAttributes(); err != nil {
		t.Fatal(err)
	}
	if n, err := devicePrograms(folder); n != 1 || err != nil {
		t.Errorf("got %d programs, %v", n, err)
	}
}
