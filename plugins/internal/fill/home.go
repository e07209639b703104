//go:build linux

package fill

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/homeproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/lookup"
	"github.com/mezzo-cluster/mezzo/internal/sys/workdir"
)

// homeMark arrives in a home together with the dot files. It keeps the volume from being empty, so deleted files don't come back.
const homeMark = ".mezzo-home"

// Account is a user as its container sees it.
type Account struct {
	UID, GID uint32
	Home     string
}

// IsHome reports whether a command's variables ask for the volume at path to be its home.
func IsHome(env []string, path string) bool {
	return slices.Contains(env, homeproto.Variable+"="+path) && !strings.ContainsAny(path, ":\n")
}

// Home makes a volume an account's home, and copies the image's dot files to it if it's empty. The account's former home stays in place,
// with the programs that the image has installed there. root and passwd are descriptors of the container's own copy of its image.
func Home(volume, root, passwd int, a Account, u User) error {
	former, err := a.register(root, passwd)
	if err != nil {
		return errors.New("set the account's home in /etc/passwd: " + err.Error())
	}
	f := newFiller(u)
	f.isHome = true
	if err := unlessRefused(f.ownHome(volume)); err != nil {
		return err
	}
	for _, path := range []string{a.Home, former, "/etc/skel"} {
		folder, err := lookup.Open(root, path, unix.RESOLVE_IN_ROOT)
		if err != nil {
			continue
		}
		defer unix.Close(folder) //nolint:errcheck // it only names the folder
		if !workdir.SameFile(root, folder) {
			f.onlyDotFiles = path != a.Home // the volume hides what's at its own path, so it needs all of that
			return f.fillEmpty(volume, folder)
		}
	}
	return f.fillEmpty(volume, -1)
}

// ownHome gives the account a home that is open to all, or that belongs to the user of an earlier image. ssh distrusts such a home.
func (f *filler) ownHome(volume int) error {
	var s unix.Stat_t
	if err := unix.Fstat(volume, &s); err != nil || !f.trusted || s.Mode&unix.S_ISVTX == 0 && f.mayWrite(s.Uid, s.Gid, s.Mode) {
		return err
	}
	path := "/proc/thread-self/fd/" + strconv.Itoa(volume)
	if err := os.Chown(path, f.uid, f.gid); err != nil {
		return err
	}
	return os.Chmod(path, os.FileMode(s.Mode&0o755))
}

// register changes or adds the account's entry, and returns its former home. A mounted copy of the file would make useradd fail.
func (a Account) register(root, passwd int) (former string, err error) {
	const largest = 1 << 20
	var s unix.Stat_t
	if unix.Fstat(passwd, &s) != nil || s.Mode&unix.S_IFMT != unix.S_IFREG || s.Size > largest || !workdir.SameMount(root, passwd) {
		return "", errors.New("it isn't a file of the image with at most 1 MiB")
	}
	path := "/proc/thread-self/fd/" + strconv.Itoa(passwd)
	old, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	text, former := a.entered(string(old))
	return former, os.WriteFile(path, []byte(text), 0)
}

// entered returns a list of users that has the account's home, and the home that it had before.
func (a Account) entered(users string) (text, former string) {
	const idField, homeField = 2, 5
	uid, gid := strconv.Itoa(int(a.UID)), strconv.Itoa(int(a.GID))
	lines := strings.Split(users, "\n")
	for i, line := range lines {
		if fields := strings.Split(line, ":"); len(fields) > homeField && fields[idField] == uid {
			former, fields[homeField] = fields[homeField], a.Home
			lines[i] = strings.Join(fields, ":")
			return strings.Join(lines, "\n"), former
		}
	}
	return "workspace:x:" + uid + ":" + gid + "::" + a.Home + ":/bin/sh\n" + users, ""
}

// isDotFile reports whether a new home gets an entry of the image's home. Caches can have many gigabytes, and no program needs them.
func isDotFile(name string) bool { return name[0] == '.' && name != ".cache" && !isOwn(name) }
