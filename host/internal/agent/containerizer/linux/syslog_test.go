//go:build linux && !cgroups2

package linux_test

import (
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestTaskReachesSyslog(t *testing.T) { //nolint:paralleltest // it changes the mounts that other tests compare
	const folder, socket = "/run/systemd", "/run/systemd/journal/dev-log" // /dev/log is a symlink to this socket
	if err := errors.Join(os.MkdirAll(folder, 0o755), syscall.Mount("none", folder, "tmpfs", 0, "mode=755")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(folder, syscall.MNT_DETACH) })
	if err := errors.Join(os.Mkdir(folder+"/journal", 0o755), syscall.Mknod(folder+"/notify", syscall.S_IFSOCK|0o666, 0)); err != nil {
		t.Fatal(err)
	}
	syslog, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syslog.Close() })
	if err := errors.Join(os.Chmod(socket, 0o666), syslog.SetReadDeadline(time.Now().Add(time.Minute))); err != nil {
		t.Fatal(err)
	}
	r := newRig(t)
	s := r.shell("logs", "logger --socket-errors=on --socket "+socket+" hello && echo sent; test -S "+folder+"/notify || echo hidden")
	s.User = "nobody"
	if r.expect(s, "sent hidden"); t.Failed() {
		return
	}
	message := make([]byte, 1024)
	if n, err := syslog.Read(message); err != nil || !strings.HasSuffix(string(message[:n]), "hello") {
		t.Errorf("syslog got %q, %v", message[:n], err)
	}
}
