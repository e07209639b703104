package main

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/internal/osthread"
	"github.com/mezzo-cluster/mezzo/internal/overlay"
)

// newOverlay mounts an overlay without a place in the container. Only mount(2) takes the paths of more than a few layers, and that needs
// an existing folder. So it's done in a mount namespace that ends with its thread, and nothing appears on the machine.
func newOverlay(m initproto.Mount, plan *initproto.Plan) (t tree, err error) {
	t = -1
	err = osthread.Run(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return errors.New("make a mount namespace: " + err.Error())
		}
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
			return errors.New("make the mounts our own: " + err.Error())
		}
		if err := createAs(plan.MachineID(0)); err != nil {
			return err
		}
		if err = overlay.Mount(m.Source, plan.Dir, m.Type, uintptr(m.Flags), m.Data); err == nil {
			t, err = copyFrom(unix.AT_FDCWD, plan.Dir, m)
		}
		return err
	})
	return t, err
}
