package netcheck

import (
	"errors"
	"net"
	"os"
	"os/exec"
	goruntime "runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Any task on the machine's network can use up all ephemeral ports. That must not make another task's health check fail.
func TestProbeWithoutPorts(t *testing.T) {
	t.Parallel()
	goruntime.LockOSThread() // the thread ends with the test, which also frees its network namespace
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	err := exec.CommandContext(t.Context(), "ip", "link", "set", "lo", "up").Run()
	if err = errors.Join(err, os.WriteFile("/proc/sys/net/ipv4/ip_local_port_range", []byte("40000 40001"), 0)); err != nil {
		t.Fatal(err)
	}
	budget, r := &Budget{}, isolator.CheckRequest{Scheme: "tcp", Address: "127.0.0.1:8080"}
	if got, err := budget.Check(t.Context(), r, nil); got.Failure == "" || err != nil {
		t.Errorf("without a server: %+v", got)
	}
	for _, port := range []string{":8080", ":40000", ":40001"} {
		taken, err := net.Listen("tcp", port)
		if err != nil {
			t.Fatal(err)
		}
		defer taken.Close()
	}
	if got, err := budget.Check(t.Context(), r, nil); err == nil {
		t.Errorf("without ports: %+v", got)
	}
	// A missing local address causes the same error as running out of ports. But waiting wouldn't help, so the check must fail.
	if err := os.WriteFile("/proc/sys/net/ipv6/conf/lo/disable_ipv6", []byte("1"), 0); err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	r.Address = "[::1]:8080"
	if got, err := budget.Check(t.Context(), r, nil); got.Failure == "" || err != nil {
		t.Errorf("without IPv6: %+v", got)
	}
}
