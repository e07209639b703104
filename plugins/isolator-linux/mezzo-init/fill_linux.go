package main

import (
	"errors"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/workdir"
	"github.com/mezzo-cluster/mezzo/plugins/internal/fill"
)

// prepareFolders fills new volumes and creates the image's VOLUME folders, as Docker does. Call it before mounting anything on the image.
func (r root) prepareFolders(plan *initproto.Plan, volumes []tree) error {
	for i, v := range plan.Volumes {
		if i > 0 && plan.Volumes[i-1].Target == v.Target && strings.HasPrefix(plan.Volumes[i-1].Source, plan.Dir+"/") {
			if err := seedVolume(plan, volumes, i); err != nil {
				return errors.New("copy the uploaded files to the volume at " + v.Target + ": " + err.Error())
			}
		} else if v.Fill {
			if err := r.fill(plan, v.Target, volumes[i]); err != nil {
				return errors.New("copy the image's " + v.Target + " to its empty volume: " + err.Error())
			}
		}
	}
	for _, path := range plan.Root.Volumes {
		if err := r.keepFolder(path, plan.Root.ReadOnly); err != nil {
			return errors.New("make the image's VOLUME " + path + ": " + err.Error())
		}
	}
	return nil
}

// seedVolume copies an upload into volume i. The upload is volume i-1: a sandbox folder or file with the same mount target. A single
// file must be alone in its folder. For such a file, the container mounts only the copy in the volume, not the whole volume.
func seedVolume(plan *initproto.Plan, volumes []tree, i int) error {
	seed, v := plan.Volumes[i-1], plan.Volumes[i]
	isFolder, err := volumes[i-1].isFolder()
	if err != nil || v.Type != "" { // only a bind mount can be a driver's volume
		return err
	}
	if isFolder {
		return fillFromSeed(plan, v, volumes[i], volumes[i-1], fill.Seed)
	}
	slash := strings.LastIndexByte(seed.Source, '/')
	around := seed
	around.Source = seed.Source[:slash]
	folder, err := copyVolume(plan, around)
	if err != nil {
		return err
	}
	defer folder.close()
	if err := fillFromSeed(plan, v, volumes[i], folder, fill.SeedFile); err != nil {
		return err
	}
	v.Source += seed.Source[slash:]
	file, err := copyVolume(plan, v)
	if errors.Is(err, unix.ENOENT) && !v.Fill { // another container has yet to fill the volume, so mount the upload instead
		file, err = copyVolume(plan, seed)
	}
	volumes[i].close()
	volumes[i] = file
	return err
}

func fillFromSeed(plan *initproto.Plan, v initproto.Mount, volume, seed tree, fillFrom func(volume, seed int, u fill.User) error) error {
	if !v.Fill {
		return nil
	}
	user := fillUser(plan)
	user.Syncs, user.Order = v.Sync, fill.OrderIn(plan.Env)
	if uid, gid, chosen := chosenOwner(plan, v); chosen && user.IsRoot {
		user.UID, user.GID = uid, gid
	}
	err := fillFrom(int(volume), int(seed), user)
	if _, isNotice := errors.AsType[fill.Notice](err); isNotice {
		complain(v.Target + ": " + err.Error())
		return nil
	}
	return err
}

// keepFolder makes a folder if it's missing. If ownMount is set, it mounts the folder on itself, to keep it writable in a read-only root.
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

// fill initializes an empty volume from the image's folder at path. It copies the folder's content, owner and mode.
func (r root) fill(plan *initproto.Plan, path string, volume tree) error {
	if fill.IsHome(plan.Env, path) {
		passwd, err := r.target("/etc/passwd", false)
		if err != nil {
			return err
		}
		defer closeAll(passwd)
		return fill.Home(int(volume), int(r), passwd, fill.Account{UID: plan.UID, GID: plan.GID, Home: path}, fillUser(plan))
	}
	folder := -1
	if fd, err := r.open(path); err == nil {
		defer closeAll(fd)
		if !workdir.SameFile(int(r), fd) { // skip the root itself, because mounting a volume there fails anyway
			folder = fd
		}
	}
	return fill.Volume(int(volume), folder, fillUser(plan))
}

func fillUser(plan *initproto.Plan) fill.User {
	return fill.User{UID: plan.MachineID(plan.UID), GID: plan.MachineID(plan.GID), IsRoot: plan.UID == 0, Trusted: plan.Root.Trusted}
}
