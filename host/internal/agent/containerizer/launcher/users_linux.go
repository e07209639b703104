package launcher

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
)

// newUserNamespace makes a user namespace without processes. Only a new process can create one, so it starts a mezzo-init that
// never gets a plan.
func (l *Launcher) newUserNamespace(first uint32) (*os.File, error) {
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer ours.Close()   //nolint:errcheck // nothing is written
	defer theirs.Close() //nolint:errcheck // as above
	ids := []syscall.SysProcIDMap{{HostID: int(first), Size: initproto.UserIDs}}
	holder := &exec.Cmd{
		// From the new namespace, the agent's own descriptor of the program is out of reach.
		Path: "/proc/self/fd/4", Args: []string{initName}, Env: initEnv, ExtraFiles: []*os.File{theirs, l.program},
		SysProcAttr: &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER, UidMappings: ids, GidMappings: ids},
	}
	if err := holder.Start(); err != nil {
		return nil, err
	}
	defer func() { _, _ = holder.Process.Kill(), holder.Wait() }()
	return os.Open(fmt.Sprintf("/proc/%d/ns/user", holder.Process.Pid))
}

// canMapIDs reports whether a path can have an ID-mapped mount. It tries that with a mount that is never attached.
func canMapIDs(path string, mapping *os.File) bool {
	tree, err := unix.OpenTree(unix.AT_FDCWD, path, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return false
	}
	defer unix.Close(tree) //nolint:errcheck // it only names the mount
	return unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(mapping.Fd())}) == nil
}
