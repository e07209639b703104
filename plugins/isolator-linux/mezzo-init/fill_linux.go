package main

import (
	"errors"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/workdir"
	"github.com/mezzo-cluster/mezzo/plugins/internal/fill"
)

// prepareFolders does what Docker does with the folders of an image that become volumes. So far, only the image may be mounted in r.
func (r root) prepareFolders(plan *initproto.Plan, volumes []tree) error {
	for i, v := range plan.Volumes {
		if !v.Fill {
			continue
		}
		if i > 0 && plan.Volumes[i-1].Target == v.Target && strings.HasPrefix(plan.Volumes[i-1].Source, plan.Dir+"/") {
			if err := fill.Volume(int(volumes[i]), int(volumes[i-1]), fillUser(plan, true)); err != nil {
				return errors.New("copy the first files to the empty volume at " + v.Target + ": " + err.Error())
			}
		} else if err := r.fill(plan, v.Target, volumes[i]); err != nil {
			return errors.New("copy the image's " + v.Target + " to its empty volume: " + err.Error())
		}
	}
	for _, path := range plan.Root.Volumes {
		if err := r.keepFolder(path, plan.Root.ReadOnly); err != nil {
			return errors.New("make the image's VOLUME " + path + ": " + err.Error())
		}
	}
	return nil
}

// keepFolder makes a folder if it's missing. As a mount of its own, it stays writable in a read-only root.
func (r root) keepFolder(path string, ownMount bool) error {
	folder, err := r.target(path, true)
	if err != nil {
		return err
	}
	defer closeAll(folder)
	if !ownMount || workdir.SameFile(int(r), folder) {
		return nil
	}
	same, err := tree(folder).copyOf("")
	if err != nil {
		return err
	}
	defer same.close()
	return same.attach(folder)
}

// fill gives an empty volume the content, the owner and the mode of the image's folder at path.
func (r root) fill(plan *initproto.Plan, path string, volume tree) error {
	folder := -1
	if fd, err := r.open(path); err == nil {
		defer closeAll(fd)
		if !workdir.SameFile(int(r), fd) { // or mounting the volume will fail
			folder = fd
		}
	}
	return fill.Volume(int(volume), folder, fillUser(plan, false))
}

func fillUser(plan *initproto.Plan, ownsAll bool) fill.User {
	return fill.User{UID: plan.MachineID(plan.UID), GID: plan.MachineID(plan.GID), IsRoot: plan.UID == 0, Trusted: plan.Root.Trusted, OwnsAll: ownsAll}
}
