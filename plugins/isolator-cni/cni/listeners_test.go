//go:build linux

package cni

import (
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// Go picks the thread that enters a container's network, so the test tries many times.
func TestListenersAreFoundWhileAThreadIsInAContainer(t *testing.T) { //nolint:paralleltest // other tests would keep the first thread busy
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	port := uint64(netip.MustParseAddrPort(listener.Addr().String()).Port())
	for range 50 {
		err := kernel.OnOwnThread(func() error {
			if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
				return err
			}
			found := make(chan map[string]uint64)
			go func() { found <- listeningSockets() }()
			if !slices.Contains(slices.Collect(maps.Values(<-found)), port) {
				return errors.New("the machine's listener is missing")
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
