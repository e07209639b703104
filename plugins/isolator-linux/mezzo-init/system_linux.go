package main

import (
	"errors"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// Paths below /proc and /sys that tell about the machine or change it, as other container runtimes treat them. Not every kernel has
// all of them.
var (
	hiddenInProc = [...]string{
		"acpi", "asound", "interrupts", "kcore", "keys", "key-users", "latency_stats", "sched_debug", "scsi", "timer_list", "timer_stats",
		"locks", // see private.HideLocks
	}
	readOnlyInProc = [...]string{"bus", "fs", "irq", "sys", "sysrq-trigger"}
	hiddenInSys    = [...]string{"firmware", "devices/virtual/powercap"}
)

const usual = unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV | unix.MOUNT_ATTR_NOEXEC

// mountSystem mounts /dev, /proc and /sys.
func (r root) mountSystem(plan *initproto.Plan) error {
	mask := unix.Umask(0) // device files are for everybody
	defer unix.Umask(mask)
	dev, err := r.mountFolder("dev", "tmpfs", unix.MOUNT_ATTR_NOSUID|unix.MOUNT_ATTR_NOEXEC, "mode=755", "size=64k")
	if err != nil {
		return err
	}
	defer dev.close()
	if err := dev.fill(plan); err != nil {
		return errors.New("make /dev: " + err.Error())
	}
	proc, err := r.mountFolder("proc", "proc", usual)
	if err != nil {
		return err
	}
	defer proc.close()
	if plan.Root.Privileged {
		sys, err := r.mountFolder("sys", "sysfs", usual)
		sys.close()
		return err
	}
	empty := tree(-1)
	defer func() { empty.close() }()
	for _, path := range hiddenInProc {
		if err := proc.hide(path, dev, &empty); err != nil {
			return errors.New("hide /proc/" + path + ": " + err.Error())
		}
	}
	for _, path := range readOnlyInProc {
		if err := proc.protect(path); err != nil {
			return errors.New("make /proc/" + path + " read-only: " + err.Error())
		}
	}
	sys, err := r.mountFolder("sys", "sysfs", usual|unix.MOUNT_ATTR_RDONLY)
	if err != nil {
		return err
	}
	defer sys.close()
	for _, path := range hiddenInSys {
		if err := sys.hide(path, dev, &empty); err != nil {
			return errors.New("hide /sys/" + path + ": " + err.Error())
		}
	}
	if err := r.lockCovers(proc, sys); err != nil {
		return errors.New("lock the mounts in /proc and /sys: " + err.Error())
	}
	return nil
}

// mountFolder makes a file system and mounts it on a folder directly below the root.
func (r root) mountFolder(name, kind string, attributes int, options ...string) (tree, error) {
	t, err := newTree(kind, attributes, options...)
	if err == nil {
		if err = r.attachFolder(name, t); err != nil {
			t.close()
		}
	}
	if err != nil {
		return -1, errors.New("mount /" + name + ", which must be a folder: " + err.Error())
	}
	return t, nil
}

// attachFolder mounts a tree on a folder directly below the root.
func (r root) attachFolder(name string, t tree) error {
	target, err := r.systemFolder(name)
	if err != nil {
		return err
	}
	defer unix.Close(target) //nolint:errcheck // it only names the folder
	return t.attach(target)
}

// inside opens a path in a mount that only the kernel has filled.
func (t tree) inside(path string) (int, error) {
	return unix.Openat(int(t), path, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
}

// hide covers a path with /dev/null or an empty folder. It does nothing if the path doesn't exist. All paths share the empty folder, which
// is made when it's first needed, because a file system takes longer to make than a mount.
func (t tree) hide(path string, dev tree, empty *tree) error {
	target, err := t.inside(path)
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	if err != nil {
		return err
	}
	defer unix.Close(target) //nolint:errcheck // it only names the target
	folder, err := tree(target).isFolder()
	if err != nil {
		return err
	}
	if folder && *empty < 0 {
		if *empty, err = newTree("tmpfs", usual|unix.MOUNT_ATTR_RDONLY, "size=0"); err != nil {
			return err
		}
		return empty.attach(target)
	}
	cover := tree(-1)
	if folder {
		cover, err = empty.copyOf("")
	} else {
		cover, err = dev.copyOf("null")
	}
	if err != nil {
		return err
	}
	defer cover.close()
	return cover.attach(target)
}

// protect makes a path read-only. It does nothing if the path doesn't exist.
func (t tree) protect(path string) error {
	same, err := t.copyOf(path)
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	if err != nil {
		return err
	}
	defer same.close()
	attr := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}
	if err := unix.MountSetattr(int(same), "", unix.AT_EMPTY_PATH, &attr); err != nil {
		return err
	}
	target, err := t.inside(path)
	if err != nil {
		return err
	}
	defer unix.Close(target) //nolint:errcheck // it only names the target
	return same.attach(target)
}

func (t tree) copyOf(path string) (tree, error) {
	fd, err := unix.OpenTree(int(t), path, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_SYMLINK_NOFOLLOW|unix.AT_EMPTY_PATH)
	return tree(fd), err
}

// usualDevices can't reach hardware or other containers.
var usualDevices = [...]initproto.Device{
	{Path: "null", Number: 1<<8 | 3},
	{Path: "zero", Number: 1<<8 | 5},
	{Path: "full", Number: 1<<8 | 7},
	{Path: "random", Number: 1<<8 | 8},
	{Path: "urandom", Number: 1<<8 | 9},
	{Path: "tty", Number: 5 << 8},
}

var deviceLinks = [...]struct{ name, to string }{
	{"ptmx", "pts/ptmx"},
	{"fd", "/proc/self/fd"},
	{"stdin", "/proc/self/fd/0"},
	{"stdout", "/proc/self/fd/1"},
	{"stderr", "/proc/self/fd/2"},
}

// fill makes the contents of /dev.
func (t tree) fill(plan *initproto.Plan) error {
	for _, d := range usualDevices {
		if err := unix.Mknodat(int(t), d.Path, unix.S_IFCHR|0o666, int(d.Number)); err != nil { //nolint:gosec // small numbers
			return errors.New(d.Path + ": " + err.Error())
		}
	}
	for _, l := range deviceLinks {
		if err := unix.Symlinkat(l.to, int(t), l.name); err != nil {
			return errors.New(l.name + ": " + err.Error())
		}
	}
	for _, d := range plan.Root.Devices {
		if err := t.makeDevice(plan, d); err != nil {
			return errors.New(d.Path + ": " + err.Error())
		}
	}
	// Group 5 is tty, which may write to terminals everywhere. The machine has 4096 terminals for all containers.
	pts, err := root(t).mountFolder("pts", "devpts", unix.MOUNT_ATTR_NOSUID|unix.MOUNT_ATTR_NOEXEC,
		"ptmxmode=0666", "mode=0620", "gid="+strconv.Itoa(plan.MachineID(5)), "max=256")
	if err != nil {
		return err
	}
	pts.close()
	if plan.SharedIPC {
		return t.shareMemory()
	}
	options := []string{"mode=1777"}
	if plan.ShmSize > 0 {
		options = append(options, "size="+strconv.FormatUint(plan.ShmSize, 10))
	}
	shm, err := root(t).mountFolder("shm", "tmpfs", usual, options...)
	if err != nil {
		return err
	}
	shm.close()
	return nil
}

// shareMemory mounts the machine's /dev/shm.
func (t tree) shareMemory() error {
	shm, err := copyTree(initproto.Mount{Source: "/dev/shm", Flags: unix.MS_BIND | unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC})
	if err != nil {
		return errors.New("share /dev/shm: " + err.Error())
	}
	defer shm.close()
	return root(t).attachFolder("shm", shm)
}

// makeDevice makes a device file, and the folders above it.
func (t tree) makeDevice(plan *initproto.Plan, d initproto.Device) error {
	parent, name, err := root(t).parent(d.Path)
	if err != nil {
		return err
	}
	defer unix.Close(parent)                                                  //nolint:errcheck // it only names the folder
	if err := unix.Mknodat(parent, name, d.Mode, int(d.Number)); err != nil { //nolint:gosec // device numbers have 64 bits
		return err
	}
	return unix.Fchownat(parent, name, plan.MachineID(d.UID), plan.MachineID(d.GID), unix.AT_SYMLINK_NOFOLLOW)
}
