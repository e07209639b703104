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
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return Visible(fmt.Errorf("open a netlink socket: %w", err))
	}
	defer unix.Close(socket) //nolint:errcheck // all requests have been answered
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
func setNamespaceID(socket int, namespace *os.File, id uint32) error {
	type attribute struct {
		unix.RtAttr
		Value uint32
	}
	request := struct {
		unix.NlMsghdr
		Family     [4]byte // unspecified, and padding
		Attributes [2]attribute
	}{
		NlMsghdr: unix.NlMsghdr{Type: unix.RTM_NEWNSID, Flags: unix.NLM_F_REQUEST | unix.NLM_F_ACK},
		Attributes: [2]attribute{
			{unix.RtAttr{Len: unix.SizeofRtAttr + 4, Type: unix.NETNSA_NSID}, id},
			{unix.RtAttr{Len: unix.SizeofRtAttr + 4, Type: unix.NETNSA_FD}, uint32(namespace.Fd())}, //nolint:gosec // a descriptor
		},
	}
	request.Len = uint32(binary.Size(request)) //nolint:gosec // a few bytes
	message, err := binary.Append(nil, binary.NativeEndian, request)
	if err != nil {
		return err
	}
	if _, err := unix.Write(socket, message); err != nil {
		return err
	}
	var answer [unix.SizeofNlMsghdr + 4]byte // up to the error's number; the kernel drops the rest
	if _, err := unix.Read(socket, answer[:]); err != nil {
		return err
	}
	if errno := -binary.NativeEndian.Uint32(answer[unix.SizeofNlMsghdr:]); errno != 0 {
		return unix.Errno(errno)
	}
	return nil
}
