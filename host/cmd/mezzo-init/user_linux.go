package main

import (
	"errors"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/containerizer/initproto"
)

// accounts are lists of users and groups, in the format of /etc/passwd and /etc/group.
type accounts struct {
	users, groups string
	proc          root // the machine's, through which they were opened
}

// Limits for /etc/passwd and /etc/group, in bytes. An image's files are read for every session, possibly outside of any cgroup.
const machineList, imageList = 16 << 20, 256 << 10

// readAccounts reads the lists in this thread's root filesystem. proc is the machine's /proc.
func readAccounts(proc root, most int64) (a accounts, err error) {
	top, err := openRoot("/")
	if err != nil {
		return a, err
	}
	defer top.close()
	a.proc = proc
	if a.users, err = top.readList("/etc/passwd", proc, most); err == nil {
		a.groups, err = top.readList("/etc/group", proc, most)
	}
	if err != nil {
		return a, errors.New("read the users: " + err.Error())
	}
	return a, nil
}

// resolveUser replaces the plan's ids by those that the container's own root filesystem has for a user whom the machine doesn't know, and
// gives the user the sandbox, which is the working directory now.
func resolveUser(plan *initproto.Plan, machine accounts) error {
	name := plan.Root.User
	if name == "" {
		return nil
	}
	former := plan.UID
	if err := lookUpUser(plan, machine); err != nil {
		return err
	}
	if err := handOver(plan.MachineID(former), plan.MachineID(plan.UID), plan.MachineID(plan.GID)); err != nil {
		return errors.New("give the sandbox to user \"" + name + "\": " + err.Error())
	}
	return nil
}

// lookUpUser replaces the plan's ids by those that this thread's root filesystem has for the user.
func lookUpUser(plan *initproto.Plan, machine accounts) error {
	name := plan.Root.User
	image, err := readAccounts(machine.proc, imageList)
	if err != nil {
		return err
	}
	entry, ok := find(image.users, name)
	if !ok {
		return errors.New("user \"" + name + "\" is neither in the image nor on this machine")
	}
	uid, err1 := strconv.ParseUint(entry[2], 10, 32)
	gid, err2 := strconv.ParseUint(entry[3], 10, 32)
	if err1 != nil || err2 != nil {
		return errors.New("user \"" + name + "\" has invalid ids in the image's /etc/passwd")
	}
	groups, err := groupsOf(image.groups, name)
	if err != nil {
		return err
	}
	groups = append(groups, uint32(gid))
	if err := machine.refuse(uint32(uid), groups, plan.Root.Reserved); err != nil {
		return errors.New("user \"" + name + "\" is only in the image, which " + err.Error() + "; make an account for the user here")
	}
	plan.UID, plan.GID, plan.Groups = uint32(uid), uint32(gid), append(groups, plan.Root.Groups...)
	return checkIDs(plan)
}

// refuse returns an error for ids that mean somebody else on the machine. A container can reach the machine's files, through volumes and
// through descriptors that other tasks send it. And policies decide by name.
func (a accounts) refuse(uid uint32, groups []uint32, reserved uint32) error {
	if holder := holderOf(uid, a.users, reserved); holder != "" {
		return errors.New("gives it the user ID " + strconv.Itoa(int(uid)) + " of " + holder + " on this machine")
	}
	for _, gid := range groups {
		if holder := holderOf(gid, a.groups, reserved); holder != "" {
			return errors.New("gives it the group ID " + strconv.Itoa(int(gid)) + " of " + holder + " on this machine")
		}
	}
	return nil
}

// holderOf returns who owns an ID on the machine, or "" if nobody does. list is the machine's passwd or group file, and reserved is the
// first ID of the range for user namespaces.
func holderOf(id uint32, list string, reserved uint32) string {
	const firstDynamic, lastDynamic = 60001, 65535 // systemd and plugins use them without an account
	if id == 0 {
		return "root"
	}
	for line := range strings.Lines(list) {
		fields, count := fieldsOf(line)
		if count < 3 {
			continue
		}
		if n, err := strconv.ParseUint(fields[2], 10, 32); err == nil && uint32(n) == id {
			return fields[0]
		}
	}
	if id >= firstDynamic && id <= lastDynamic {
		return "a service"
	}
	if reserved != 0 && id >= reserved && id-reserved < initproto.UserIDs { // tasks in those namespaces would mistake it for one of their users
		return "a user namespace"
	}
	return ""
}

// readList reads a list of users or groups, which may be missing. The file can be anything that an image contains, and opening a pipe or a
// device can hang or have effects. So it's examined first, and then opened by its descriptor.
func (r root) readList(path string, proc root, most int64) (string, error) {
	found, err := r.open(path)
	if errors.Is(err, unix.ENOENT) {
		return "", nil
	}
	if err != nil {
		return "", errors.New("open " + path + ": " + err.Error())
	}
	defer closeAll(found)
	var s unix.Stat_t
	if err := unix.Fstat(found, &s); err != nil || s.Mode&unix.S_IFMT != unix.S_IFREG || s.Size > most {
		return "", errors.New(path + " is not a file of at most " + strconv.FormatInt(most>>10, 10) + " KiB")
	}
	fd, err := unix.Openat(int(proc), "thread-self/fd/"+strconv.Itoa(found), unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0) // don't wait for a lease
	if err != nil {
		return "", errors.New("open " + path + ": " + err.Error())
	}
	defer closeAll(fd)
	b := make([]byte, s.Size)
	n, err := unix.Read(fd, b)
	if err != nil {
		return "", errors.New("read " + path + ": " + err.Error())
	}
	return string(b[:n]), nil
}

// fieldsOf returns up to four fields of a line, and their number. It allocates nothing, because the collector is off.
func fieldsOf(line string) (fields [4]string, count int) {
	line = strings.TrimSuffix(line, "\n")
	for more := true; more && count < len(fields); count++ {
		fields[count], line, more = strings.Cut(line, ":")
	}
	return fields, count
}

// find returns the first four fields of a user's entry.
func find(list, name string) (_ [4]string, ok bool) {
	for line := range strings.Lines(list) {
		if fields, count := fieldsOf(line); count == len(fields) && fields[0] == name {
			return fields, true
		}
	}
	return [4]string{}, false
}

// groupsOf returns the groups that list the user as a member.
func groupsOf(list, name string) (groups []uint32, _ error) {
	const most = 1000 // each is compared with all of the machine's groups
	found := 0
	for line := range strings.Lines(list) {
		fields, _ := fieldsOf(line)
		if !hasMember(fields[3], name) {
			continue
		}
		if found++; found > most {
			return nil, errors.New("user \"" + name + "\" is in more than " + strconv.Itoa(most) + " groups in the image's /etc/group")
		}
		if gid, err := strconv.ParseUint(fields[2], 10, 32); err == nil {
			groups = append(groups, uint32(gid))
		}
	}
	return groups, nil
}

func hasMember(members, name string) bool {
	for member := range strings.SplitSeq(members, ",") {
		if member == name {
			return true
		}
	}
	return false
}

// handOver gives everything in the working directory that belongs to one user to another one. The first one may have fetched files.
func handOver(from, uid, gid int) error {
	if from == uid {
		return nil
	}
	alone, err := tree(unix.AT_FDCWD).copyOf(".") // without what is mounted in it
	if err != nil {
		return err
	}
	defer alone.close()
	top, err := os.OpenRoot(descriptorPath(int(alone)))
	if err != nil {
		return err
	}
	defer top.Close() //nolint:errcheck // only read
	return fs.WalkDir(top.FS(), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		if s, ok := info.Sys().(*syscall.Stat_t); !ok || int(s.Uid) != from {
			return nil
		}
		return top.Lchown(path, uid, gid)
	})
}
