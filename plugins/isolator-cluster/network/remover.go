//go:build linux

package network

import (
	"errors"
	"fmt"
	"hash/crc32"
	"sync"
	"sync/atomic"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// remover deletes one agent's veths. For each request to delete interfaces, the kernel waits several times for all CPUs, while it holds
// the lock that every launch needs. So callers move their veths into an interface group, and one request deletes all that have gathered.
type remover struct {
	begun atomic.Uint64 // counts the requests

	deleting  sync.Mutex // held during a request
	succeeded uint64     // the number of the last request that has succeeded
}

// remove returns when the veth is gone. It succeeds if the veth doesn't exist.
func (r *remover) remove(v veth) error {
	// The number is far above those that people give to their groups.
	group := 1<<30 | crc32.ChecksumIEEE([]byte(v.instance))>>2
	err := askKernel(unix.RTM_SETLINK,
		nl.NewRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated(v.name)), nl.NewRtAttr(unix.IFLA_GROUP, nl.Uint32Attr(group)))
	if err == nil {
		err = r.deleteGroup(group)
	}
	if err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("delete veth %s: %w", v.name, err)
	}
	return nil
}

// deleteGroup returns after a request that began after the call.
func (r *remover) deleteGroup(group uint32) error {
	before := r.begun.Load()
	r.deleting.Lock()
	defer r.deleting.Unlock()
	if r.succeeded > before {
		return nil
	}
	number := r.begun.Add(1)
	if err := askKernel(unix.RTM_DELLINK, nl.NewRtAttr(unix.IFLA_GROUP, nl.Uint32Attr(group))); err != nil {
		return err
	}
	r.succeeded = number
	return nil
}

// askKernel sends a request that selects interfaces by attributes. The functions of package netlink select them only by index.
func askKernel(kind int, attributes ...*nl.RtAttr) error {
	request := nl.NewNetlinkRequest(kind, unix.NLM_F_ACK)
	request.AddData(nl.NewIfInfomsg(unix.AF_UNSPEC))
	for _, a := range attributes {
		request.AddData(a)
	}
	_, err := request.Execute(unix.NETLINK_ROUTE, 0)
	return err
}
