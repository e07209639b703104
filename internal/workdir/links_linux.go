package workdir

import (
	"errors"
	"strings"

	"golang.org/x/sys/unix"
)

// A lookup with links can visit maxSteps names, which take a few microseconds each. As in the kernel, maxLinks of them can be links.
const maxSteps, maxLinks = 256, 40

// walk follows a path one name at a time.
type walk struct {
	top   int
	scope uint64
	names []string // lead from top to at, without links
	at    int
	steps int
	links int
}

// withoutLinks returns a path that leads to the same file as another one, and has no links. A task can change its files meanwhile. So only
// opening the result shows whether it's within the scope.
func withoutLinks(top int, path string, scope uint64) (string, error) {
	w := walk{top: top, scope: scope, at: -1}
	defer w.enter(-1)
	if err := w.goUpTo(0); err != nil {
		return "", err
	}
	for {
		name, rest, more := strings.Cut(path, "/")
		target, err := w.step(name)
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

// enter replaces the walk's descriptor.
func (w *walk) enter(fd int) {
	if w.at >= 0 {
		_ = unix.Close(w.at) // it only names the file
	}
	w.at = fd
}

// goUpTo returns to the folder at a depth. It starts from the top, because ".." leads elsewhere if a task has moved a folder.
func (w *walk) goUpTo(depth int) error {
	w.names, w.steps = w.names[:depth], w.steps+depth
	fd, err := openPlain(w.top, w.path(), w.scope)
	w.enter(fd)
	return err
}

// step goes to a name in the current folder. If that's a link, it returns the target, and goes to where the target begins.
func (w *walk) step(name string) (target string, err error) {
	if w.steps++; w.steps > maxSteps {
		return "", unix.ELOOP
	}
	if name == "" || name == "." {
		return "", nil
	}
	const flags = unix.O_PATH | unix.O_NOFOLLOW | unix.O_CLOEXEC
	fd, err := unix.Openat(w.at, name, flags|unix.O_DIRECTORY, 0) // only that flag lets autofs mount a folder
	if errors.Is(err, unix.ENOTDIR) {
		fd, err = unix.Openat(w.at, name, flags, 0)
	}
	if err != nil {
		return "", err
	}
	if name == ".." {
		_ = unix.Close(fd) // opening it has checked access
		if len(w.names) == 0 && w.scope == unix.RESOLVE_BENEATH {
			return "", unix.EXDEV
		}
		return "", w.goUpTo(max(len(w.names)-1, 0))
	}
	var s unix.Stat_t
	if err := unix.Fstat(fd, &s); err != nil || s.Mode&unix.S_IFMT != unix.S_IFLNK {
		w.enter(fd)
		w.names = append(w.names, name)
		return "", err
	}
	defer unix.Close(fd) //nolint:errcheck // it only names the link
	if err := w.checkLink(name, s.Uid); err != nil {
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
		return string(buffer[:n]), w.goUpTo(0)
	}
}

// checkLink returns an error if the kernel wouldn't follow a link in the current folder. It assumes that fs.protected_symlinks is set.
func (w *walk) checkLink(name string, owner uint32) error {
	const noSymfollow, shared = 0x2000, unix.S_ISVTX | unix.S_IWOTH
	var folder unix.Stat_t
	var fs unix.Statfs_t
	if err := errors.Join(unix.Fstat(w.at, &folder), unix.Fstatfs(w.at, &fs)); err != nil {
		return err
	}
	self, _ := unix.SetfsuidRetUid(-1) // an invalid ID changes nothing
	switch {
	case fs.Flags&noSymfollow != 0:
		return unix.ELOOP
	case folder.Mode&shared == shared && owner != folder.Uid && int(owner) != self:
		return unix.EACCES
	case fs.Type == unix.PROC_SUPER_MAGIC: // only the kernel knows which of these are magic, and tasks can't make any
		fd, err := unix.Openat2(w.at, name, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_MAGICLINKS})
		if err != nil {
			return err
		}
		return unix.Close(fd)
	}
	return nil
}
