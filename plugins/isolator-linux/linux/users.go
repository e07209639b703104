//go:build linux

package linux

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/lookup"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func (s *system) addUsers(l *initclient.Launch) error {
	u := l.Request.Confinement.Users
	if u == nil {
		return nil
	}
	if l.Plan.Root == nil {
		return errors.New("a user namespace needs a root filesystem")
	}
	mapping, err := s.mapping(u.FirstID)
	if err == nil {
		l.Plan.Users = &initproto.Users{First: u.FirstID, Mapping: proc.PathOf(mapping), Images: u.Images, Confined: u.Confined, NoSetID: u.NoSetID}
	}
	return err
}

// mapping returns a cached user namespace for ID-mapped mounts. Its ID range starts at the given ID on the machine.
func (s *system) mapping(first uint32) (*os.File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mappings[first] == nil {
		f, err := s.newUserNamespace(first)
		if err != nil {
			return nil, fmt.Errorf("make a user namespace (check the sysctl user.max_user_namespaces): %w", err)
		}
		s.mappings[first] = f
	}
	return s.mappings[first], nil
}

// MapsIDs reports whether a folder can have an ID-mapped mount; see isolator.IDMapper.
func (i *Isolator) MapsIDs(_ context.Context, r isolator.MapsIDsRequest) (bool, error) {
	mapping, err := i.system.mapping(r.FirstID)
	return err == nil && canMapIDs(r.Path, mapping), initclient.Final(err)
}

// newUserNamespace returns a user namespace that has no processes in it. Creating the namespace requires a new process,
// so this function starts a mezzo-init, opens its namespace, and then kills the process.
func (s *system) newUserNamespace(first uint32) (*os.File, error) {
	ours, theirs, err := proc.SocketPair()
	if err != nil {
		return nil, err
	}
	defer ours.Close()   //nolint:errcheck // nothing is written
	defer theirs.Close() //nolint:errcheck // as above
	ids := []syscall.SysProcIDMap{{HostID: int(first), Size: initproto.UserIDs}}
	holder := &exec.Cmd{
		// The child can't reach our file descriptors from the new namespace, so pass it the program as descriptor 4.
		Path: "/proc/self/fd/4", Args: []string{initclient.InitName}, Env: initclient.InitEnv, ExtraFiles: []*os.File{theirs, s.runtime.Program},
		SysProcAttr: &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER, UidMappings: ids, GidMappings: ids},
	}
	if err := holder.Start(); err != nil {
		return nil, err
	}
	defer func() { _, _ = holder.Process.Kill(), holder.Wait() }()
	return os.Open(fmt.Sprintf("/proc/%d/ns/user", holder.Process.Pid))
}

// canMapIDs reports whether a path can have an ID-mapped mount. It tests that on a detached mount.
func canMapIDs(path string, mapping *os.File) bool {
	tree, err := unix.OpenTree(unix.AT_FDCWD, path, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return false
	}
	defer unix.Close(tree) //nolint:errcheck // the descriptor is only a handle, so a Close error is harmless
	return unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(mapping.Fd())}) == nil
}

// Inspect describes a running container, including the user accounts in its own root filesystem, if any; see isolator.Enterer.
func (i *Isolator) Inspect(ctx context.Context, r isolator.InspectRequest) (isolator.Inspection, error) {
	found, ownRoot, err := i.Describe(ctx, r.Container.ID)
	if err != nil || !ownRoot {
		return found, err
	}
	withUsers := found
	if err := i.Look(ctx, r.Container.ID, func() error { return i.readUsers(r.Container.ID, &withUsers) }); err != nil {
		found.Unreadable = err.Error()
		return found, nil //nolint:nilerr // the error only matters if a user has to be looked up in /etc/passwd or /etc/group
	}
	return withUsers, nil
}

func (i *Isolator) readUsers(id string, into *isolator.Inspection) error {
	c, err := i.Find(id)
	if err != nil {
		return err
	}
	var top int
	err = inMounts(c, func() (err error) {
		top, err = unix.Open("/", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		return err
	})
	if err != nil {
		return err
	}
	defer unix.Close(top) //nolint:errcheck // an O_PATH handle, so a Close error is harmless
	for path, text := range map[string]*[]byte{"/etc/passwd": &into.Passwd, "/etc/group": &into.Group} {
		if *text, err = readInRoot(top, path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// maxUserList is the size limit for /etc/passwd and /etc/group in an isolator.Inspection, in bytes.
const maxUserList = 1 << 20

// readInRoot reads a user or group file that a container controls. Opening a pipe or a device can hang or have side effects,
// so readInRoot checks the file's type first. It reads only up to the file's size, so it gets nothing from files in /proc.
func readInRoot(top int, path string) ([]byte, error) {
	found, err := lookup.Open(top, path, unix.RESOLVE_IN_ROOT)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(found) //nolint:errcheck // an O_PATH handle, so a Close error is harmless
	var s unix.Stat_t
	if err := unix.Fstat(found, &s); err != nil || s.Mode&unix.S_IFMT != unix.S_IFREG || s.Size > maxUserList {
		return nil, fmt.Errorf("%s is not a file of at most %d KiB", path, maxUserList>>10)
	}
	f, err := proc.OpenUnpolled(fmt.Sprint("/proc/self/fd/", found), os.O_RDONLY|unix.O_NONBLOCK, 0) // don't block on a file lease
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // only read
	return io.ReadAll(io.LimitReader(f, s.Size))
}
