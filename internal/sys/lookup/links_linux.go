package lookup

import (
	"errors"
	"strings"

	"golang.org/x/sys/unix"
)

// A lookup with links can visit maxSteps names, which take a few microseconds each. As in the kernel, maxLinks of them can be links.
const maxSteps, maxLinks = 256, 40

// walk follows a path one name at a time.
type walk struct {
	scope uint64
	// names lead from the top to the current file, without links. places has the top's descriptor, and one for each name.
	names        []string
	places       []int
	steps, links int
}

// withoutLinks returns a path that leads to the same file as another one, and has no links. A task can change its files meanwhile. So only
// opening the result shows whether it's within the scope.
func withoutLinks(top int, path string, scope uint64) (string, error) {
	w := walk{scope: scope, places: []int{top}}
	defer w.goUpTo(0)
	for {
		name, rest, more := strings.Cut(path, "/")
		target, err := w.step(name, strings.Trim(rest, "/") == "")
		switch {
		case err != nil:
			return "", err
		case target != "":
			path = target + path[len(name):]
		case more:
			path = rest
		case name == "" || name == ".": // it must be a folder
			return w.path() + "/" + name, nil
		default:
			return w.path(), nil
		}
	}
}

func (w *walk) path() string { return strings.Join(append([]string{"."}, w.names...), "/") }

func (w *walk) at() int { return w.places[len(w.names)] }

// goUpTo returns to the folder at a depth. It doesn't use "..", which leads elsewhere if a task has moved a folder.
func (w *walk) goUpTo(depth int) {
	for _, fd := range w.places[depth+1:] {
		_ = unix.Close(fd) // it only names the file
	}
	w.names, w.places = w.names[:depth], w.places[:depth+1]
}

// step goes to a name in the current folder. If that's a link, it returns the target, and goes to where the target begins.
func (w *walk) step(name string, last bool) (target string, err error) {
	if w.steps++; w.steps > maxSteps {
		return "", unix.ELOOP
	}
	if name == "" || name == "." {
		return "", nil
	}
	const flags = unix.O_PATH | unix.O_NOFOLLOW | unix.O_CLOEXEC
	fd, err := unix.Openat(w.at(), name, flags|unix.O_DIRECTORY, 0) // only that flag lets autofs mount a folder
	if errors.Is(err, unix.ENOTDIR) {
		fd, err = unix.Openat(w.at(), name, flags, 0)
	}
	if err != nil {
		return "", err
	}
	if name == ".." {
		_ = unix.Close(fd) // opening it has checked access
		if len(w.names) == 0 && w.scope == unix.RESOLVE_BENEATH {
			return "", unix.EXDEV
		}
		w.goUpTo(max(len(w.names)-1, 0))
		return "", nil
	}
	var s unix.Stat_t
	if err := unix.Fstat(fd, &s); err != nil || s.Mode&unix.S_IFMT != unix.S_IFLNK {
		w.names, w.places = append(w.names, name), append(w.places, fd)
		return "", err
	}
	defer unix.Close(fd) //nolint:errcheck // it only names the link
	if err := w.checkLink(name, s.Uid, last); err != nil {
		return "", err
	}
	return w.follow(fd)
}

// follow reads a link. If its target is absolute, the walk starts over.
func (w *walk) follow(link int) (target string, err error) {
	if w.links++; w.links > maxLinks {
		return "", unix.ELOOP
	}
	var buffer [unix.PathMax]byte
	n, err := unix.Readlinkat(link, "", buffer[:])
	switch {
	case err != nil:
		return "", err
	case n == 0:
		return "", unix.ENOENT
	case buffer[0] != '/':
		return string(buffer[:n]), nil
	case w.scope == unix.RESOLVE_BENEATH:
		return "", unix.EXDEV
	default:
		w.goUpTo(0)
		return string(buffer[:n]), nil
	}
}

// checkLink returns an error if the kernel wouldn't follow a link in the current folder. It assumes that fs.protected_symlinks is set, which
// applies only to the last name of a path.
func (w *walk) checkLink(name string, owner uint32, last bool) error {
	const noSymfollow, shared = 0x2000, unix.S_ISVTX | unix.S_IWOTH
	var folder unix.Stat_t
	var fs unix.Statfs_t
	if err := errors.Join(unix.Fstat(w.at(), &folder), unix.Fstatfs(w.at(), &fs)); err != nil {
		return err
	}
	self, _ := unix.SetfsuidRetUid(-1) // an invalid ID changes nothing
	switch {
	case fs.Flags&noSymfollow != 0:
		return unix.ELOOP
	case last && folder.Mode&shared == shared && owner != folder.Uid && int(owner) != self:
		return unix.EACCES
	case fs.Type == unix.PROC_SUPER_MAGIC: // only the kernel knows which of these are magic, and tasks can't make any
		fd, err := unix.Openat2(w.at(), name, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_MAGICLINKS})
		if err != nil {
			return err
		}
		return unix.Close(fd)
	}
	return nil
}
