//go:build linux

package netns

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"

	"golang.org/x/sys/unix"

	"github.com/mdlayher/netlink"

	"github.com/mezzo-cluster/mezzo/sdk"
)

// A task can pass a socket to another one, and end. The socket keeps the task's network namespace alive, which takes about 150 KB that no
// cgroup counts. The kernel doesn't list such namespaces, but it keeps their IDs (see ip-netns(8)) in use until they're gone. So each
// principal has a range of IDs, and each of its namespaces needs a free one. That works across restarts of the plugin, too.

const (
	// MaxLingering is how many more namespaces than containers a principal can have.
	MaxLingering = 500
	// slotsPerPrincipal is the size of a range. It's more than MaxLingering plus the tasks that a principal can have on an agent.
	slotsPerPrincipal = 1 << 14
)

// firstSlot returns the start of a principal's range. The IDs that the kernel picks by itself are far below it.
func firstSlot(instance, principal string) uint32 {
	sum := sha256.Sum256([]byte(instance + "/" + principal))
	return 1<<30 + uint32(binary.BigEndian.Uint16(sum[:]))*slotsPerPrincipal
}

// TakeSlot gives the new namespace at path one of its principal's IDs. containers is how many the principal has now.
func TakeSlot(path, instance, principal string, containers uint32) error {
	if principal == "" {
		return nil
	}
	namespace, err := os.Open(path)
	if err != nil {
		return Visible(err)
	}
	defer namespace.Close() //nolint:errcheck // nothing is written through it
	socket, err := netlink.Dial(unix.NETLINK_ROUTE, nil)
	if err != nil {
		return Visible(fmt.Errorf("open a netlink socket: %w", err))
	}
	defer socket.Close() //nolint:errcheck // all requests have been answered
	slots := min(containers+MaxLingering, slotsPerPrincipal)
	first, start := firstSlot(instance, principal), rand.N(slots) //nolint:gosec // it only shortens the search
	for n := range slots {
		if err = setNamespaceID(socket, namespace, first+(start+n)%slots); !errors.Is(err, unix.EEXIST) {
			break
		}
	}
	switch {
	case errors.Is(err, unix.EEXIST):
		return sdk.Errorf(sdk.FailedPrecondition, "%d ended tasks of principal %q still have network namespaces on this agent: "+
			"close their sockets, or end the tasks that have them", MaxLingering, principal)
	case err != nil:
		return Visible(fmt.Errorf("set the ID of the network namespace: %w", err))
	}
	return nil
}

// setNamespaceID returns EEXIST if another namespace has the ID.
func setNamespaceID(socket *netlink.Conn, namespace *os.File, id uint32) error {
	encoder := netlink.NewAttributeEncoder()
	encoder.Uint32(unix.NETNSA_NSID, id)
	encoder.Uint32(unix.NETNSA_FD, uint32(namespace.Fd())) //nolint:gosec // a descriptor
	attributes, err := encoder.Encode()
	if err != nil {
		return err
	}
	family := make([]byte, 4) // unspecified, and padding
	header := netlink.Header{Type: unix.RTM_NEWNSID, Flags: netlink.Request | netlink.Acknowledge}
	_, err = socket.Execute(netlink.Message{Header: header, Data: append(family, attributes...)})
	return err
}
