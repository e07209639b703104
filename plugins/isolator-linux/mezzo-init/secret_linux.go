package main

import (
	"errors"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// makeSecrets makes the volumes that are secrets. Their files are on a ramfs, which the kernel never writes to a swap partition. It's
// mounted over the sandbox only until the files are open.
func makeSecrets(plan *initproto.Plan, trees []tree) (err error) {
	if !slices.ContainsFunc(plan.Volumes, func(v initproto.Mount) bool { return v.Type == initproto.SecretFile }) {
		return nil
	}
	// Nothing of this may appear on the machine.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return err
	}
	if err := unix.Mount("secrets", plan.Dir, "ramfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=700"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unix.Unmount(plan.Dir, unix.MNT_DETACH)) }()
	for i, v := range plan.Volumes {
		if v.Type != initproto.SecretFile {
			continue
		}
		path := plan.Dir + "/" + strconv.Itoa(i)
		if err := os.WriteFile(path, []byte(v.Data), 0o400); err != nil {
			return err
		}
		if v.Mode != 0 { // other users of the machine still can't reach the file, which is mounted only in the container
			if err := unix.Chmod(path, v.Mode); err != nil {
				return err
			}
		}
		plan.Volumes[i].Data = "" // the file has it now
		writable := v
		writable.Flags &^= unix.MS_RDONLY
		if trees[i], err = copyFrom(unix.AT_FDCWD, path, writable); err != nil {
			return err
		}
	}
	return nil
}

// giveSecrets gives the files with secrets to the command's user, who may have been unknown until now, and makes them read-only.
func giveSecrets(plan *initproto.Plan, trees []tree) error {
	for i, v := range plan.Volumes {
		if v.Type != initproto.SecretFile {
			continue
		}
		var err error
		if uid, gid, chosen := chosenOwner(plan, v); chosen {
			err = unix.Fchownat(int(trees[i]), "", uid, gid, unix.AT_EMPTY_PATH)
		} else if plan.SwitchUser {
			err = unix.Fchownat(int(trees[i]), "", plan.MachineID(plan.UID), plan.MachineID(plan.GID), unix.AT_EMPTY_PATH)
		}
		if err == nil {
			err = unix.MountSetattr(int(trees[i]), "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
		}
		if err != nil {
			return errors.New("give the secret at " + v.Target + " to its user: " + err.Error())
		}
	}
	return nil
}

// chosenOwner returns the machine's IDs for a volume's Owner. Only a container whose image may choose owners can have one.
func chosenOwner(plan *initproto.Plan, v initproto.Mount) (uid, gid int, chosen bool) {
	if len(v.Owner) != 2 || plan.Root == nil || !plan.Root.Trusted {
		return 0, 0, false
	}
	return plan.MachineID(v.Owner[0]), plan.MachineID(v.Owner[1]), true
}
