//go:build linux

package network

import (
	"net/netip"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// The filter would hide a failure here, at the cost of slower launches.
func TestNewVethForwards(t *testing.T) {
	t.Parallel()
	v := vethOf(isolator.Container{Instance: "test"}, netip.MustParseAddr("10.64.0.1"))
	var setting []byte
	err := kernel.OnOwnThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		if err := os.WriteFile("/proc/sys/net/ipv4/conf/default/forwarding", []byte("0"), 0); err != nil {
			return err
		}
		if err := v.create("/proc/thread-self/ns/net", 1400); err != nil {
			return err
		}
		setting, err = os.ReadFile("/proc/sys/net/ipv4/conf/" + v.name + "/forwarding")
		return err
	})
	if err != nil || string(setting) != "1\n" {
		t.Errorf("forwarding is %q (error: %v)", setting, err)
	}
}
