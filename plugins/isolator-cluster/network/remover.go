//go:build linux

package network

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// remover deletes veths.
type remover struct{}

// remove succeeds if the veth doesn't exist.
func (r *remover) remove(v veth) error {
	link, err := netlink.LinkByName(v.name)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil
	}
	if err == nil {
		err = netlink.LinkDel(link)
	}
	if err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("delete veth %s: %w", v.name, err)
	}
	return nil
}
