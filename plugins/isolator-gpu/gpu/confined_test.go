//go:build linux

package gpu

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/plugins/internal/bpf"
)

// newCgroup makes a cgroup of the test below a hierarchy. It returns false if the machine doesn't have that.
func newCgroup(t *testing.T, hierarchy string, kind int64) (string, bool) {
	t.Helper()
	var fs unix.Statfs_t
	if err := unix.Statfs(hierarchy, &fs); err != nil || int64(fs.Type) != kind { //nolint:unconvert // the type depends on the architecture
		return "", false
	}
	folder, err := os.MkdirTemp(hierarchy, "mezzo-gpu-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Remove(folder) })
	return folder, true
}

// limitDevices lets a small program decide about the devices of a cgroup of version 2.
func limitDevices(t *testing.T, folder string) {
	t.Helper()
	program := []byte{0xb7, 0, 0, 0, 1, 0, 0, 0, 0x95, 0, 0, 0, 0, 0, 0, 0} // r0 = 1; exit
	license := []byte("GPL\x00")
	var pinner runtime.Pinner
	defer pinner.Unpin()
	pinner.Pin(&program[0])
	pinner.Pin(&license[0])
	load := struct {
		kind, count   uint32
		code, license uint64
	}{unix.BPF_PROG_TYPE_CGROUP_DEVICE, 2, uint64(uintptr(unsafe.Pointer(&program[0]))), uint64(uintptr(unsafe.Pointer(&license[0])))}
	fd, err := bpf.Call(unix.BPF_PROG_LOAD, &load)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(int(fd))
	cgroup, err := os.Open(folder)
	if err != nil {
		t.Fatal(err)
	}
	defer cgroup.Close()
	attach := struct{ cgroup, program, kind, flags, replaced uint32 }{uint32(cgroup.Fd()), uint32(fd), unix.BPF_CGROUP_DEVICE, 0, 0}
	if _, err := bpf.Call(unix.BPF_PROG_ATTACH, &attach); err != nil {
		t.Fatal(err)
	}
}

// Both versions of cgroups tell whether a container's devices are limited.
func TestDevicesLimited(t *testing.T) {
	t.Parallel()
	check := func(folder string, limit func()) {
		t.Helper()
		for _, want := range []bool{false, true} {
			if got, err := devicesLimited([]string{"/sys/fs/cgroup/none", folder}); err != nil || got != want {
				t.Errorf("%s: got %t, %v, want %t", folder, got, err, want)
			}
			limit()
		}
	}
	found := false
	for _, at := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		if folder, ok := newCgroup(t, at, unix.CGROUP2_SUPER_MAGIC); ok {
			check(folder, func() { limitDevices(t, folder) })
			found = true
		}
	}
	if folder, ok := newCgroup(t, "/sys/fs/cgroup/devices", unix.CGROUP_SUPER_MAGIC); ok {
		check(folder, func() {
			if err := os.WriteFile(filepath.Join(folder, "devices.deny"), []byte("a"), 0); err != nil {
				t.Fatal(err)
			}
		})
		found = true
	}
	if !found {
		t.Fatal("this machine has no cgroups")
	}
}
