//go:build linux && !cgroups2

package linux_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
)

// deadFolder returns a folder whose file system doesn't answer a program, like that of a server that is gone. Whoever waits for an
// answer can't be killed. An empty program means all.
func deadFolder(t *testing.T, program string) string {
	t.Helper()
	folder := t.TempDir()
	server, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("dead", folder, "fuse", 0, fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0,allow_other", server)); err != nil {
		t.Fatal(err)
	}
	go answer(server, program)
	t.Cleanup(func() {
		if err := unix.Unmount(folder, unix.MNT_FORCE|unix.MNT_DETACH); err != nil { // this ends whoever waits
			t.Error(err)
		}
	})
	return folder
}

// answer answers the kernel's requests about a file system that has only a folder, until it's unmounted.
func answer(server int, dead string) {
	defer unix.Close(server)
	request := make([]byte, 1<<20)
	for {
		n, err := unix.Read(server, request)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil || n < 40 {
			return
		}
		order := binary.NativeEndian
		operation, id, pid := order.Uint32(request[4:]), request[8:16], order.Uint32(request[32:])
		name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		var body []byte
		const getAttributes, initialize = 3, 26
		switch {
		case operation == initialize:
			body = make([]byte, 64)
			order.PutUint32(body, 7) // the protocol's version
			order.PutUint32(body[4:], 31)
			order.PutUint32(body[20:], 4096) // the most bytes to write at once
		case strings.HasPrefix(string(name), dead):
			continue
		case operation == getAttributes:
			body = make([]byte, 104)
			order.PutUint64(body[16:], 1) // the inode
			order.PutUint32(body[76:], unix.S_IFDIR|0o755)
			order.PutUint32(body[80:], 2) // links
		}
		reply := make([]byte, 8, 16+len(body))
		order.PutUint32(reply, uint32(cap(reply)))
		if body == nil {
			order.PutUint32(reply[4:], ^uint32(unix.ENOSYS)+1) // errors are negative
		}
		_, _ = unix.Write(server, append(append(reply, id...), body...)) // nobody may wait for it any more
	}
}

// Tasks whose volumes are on a file system that doesn't answer fail in time. However many there are, they don't hinder others.
func TestDeadFileSystem(t *testing.T) {
	t.Parallel()
	dead, alive := deadFolder(t, ""), machineFolder(t)
	r := newRig(t, func(c *launcher.Config) { c.LaunchTimeout = 3 * time.Second })
	launch := func(id, principal, path string) {
		spec := r.shell(id, "cat v/file")
		spec.Principal, spec.LocalVolumes = principal, []containerizer.LocalVolume{{HostPath: path, Path: "v"}}
		r.c.Launch(t.Context(), spec)
	}
	const many = 40
	for i := range many {
		launch(fmt.Sprint("dead", i), "mallory", dead)
	}
	launch("alive", "shop", alive)
	want[containerizer.Started](r, "alive")
	r.c.Destroy(t.Context(), "dead0")
	if failed := want[containerizer.Failed](r, "dead0"); failed.Reason != containerizer.Destroyed {
		t.Errorf("the one that was destroyed: %+v", failed)
	}
	hung := 0
	for i := range many - 1 {
		failed := want[containerizer.Failed](r, fmt.Sprint("dead", i+1))
		if strings.Contains(failed.Message, "wait for the file system of "+dead+": not within the launch timeout") {
			hung++
		} else if !strings.Contains(failed.Message, "wait for a turn: not within the launch timeout") {
			t.Errorf("message %q", failed.Message)
		}
	}
	if hung == 0 || hung > many/2 {
		t.Errorf("%d of %d tasks keep a thread of the agent", hung, many)
	}
}

// mezzo-init can't be killed while it waits for a file system. The task fails nevertheless.
func TestFileSystemDiesDuringLaunch(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *launcher.Config) { c.LaunchTimeout = time.Second })
	spec := r.shell("stuck", "true")
	spec.LocalVolumes = []containerizer.LocalVolume{{HostPath: deadFolder(t, "mezzo-init"), Path: "v"}}
	r.c.Launch(t.Context(), spec)
	if failed := want[containerizer.Failed](r, "stuck"); !strings.Contains(failed.Message, "not within the launch timeout of 1s") {
		t.Errorf("message %q", failed.Message)
	}
}
