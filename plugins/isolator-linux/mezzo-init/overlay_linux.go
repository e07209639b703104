package main

import (
	"errors"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/plugins/internal/overlay"
)

// makeOverlays mounts the image volumes, but doesn't attach them to the container. Only mount(2) takes the paths of more than a few layers,
// and that needs an existing folder. So it's done in a mount namespace that ends with its thread, and nothing appears on the machine. All
// overlays share it, because creating or destroying a namespace holds up every other launch on the machine.
func makeOverlays(plan *initproto.Plan, trees []tree) error {
	if !slices.ContainsFunc(plan.Volumes, func(v initproto.Mount) bool { return v.Type == "overlay" }) {
		return nil
	}
	return kernel.OnOwnThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return errors.New("make a mount namespace: " + err.Error())
		}
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
			return errors.New("make the mounts our own: " + err.Error())
		}
		if err := createAs(plan.MachineID(0)); err != nil {
			return err
		}
		for i, v := range plan.Volumes {
			if v.Type != "overlay" {
				continue
			}
			if err = overlay.Mount(v.Source, plan.Dir, v.Type, uintptr(v.Flags), v.Data); err == nil { // on top of the previous one
				trees[i], err = copyFrom(unix.AT_FDCWD, plan.Dir, v)
			}
			if err != nil {
				return errors.New("open the volume for " + v.Target + ": " + err.Error())
			}
		}
		return nil
	})
}
