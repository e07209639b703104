package launcher

import (
	"context"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
)

// fetchNamespaces are the namespaces that keep mezzo-fetch from seeing the machine's processes and other sandboxes.
const fetchNamespaces = unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWIPC | unix.CLONE_NEWUTS

// awaitExit returns when a process has ended, when ctx ends, or if it can't watch the process.
func awaitExit(ctx context.Context, pid int, start uint64) {
	if p, _ := proc.Find(pid, start, ""); p != nil {
		_ = p.Wait(ctx)
		p.Close()
	}
}

// hasOwnNetwork reports whether a process is known to be in another network namespace than the agent.
func hasOwnNetwork(pid int) bool {
	ours, err1 := os.Stat("/proc/self/ns/net")
	theirs, err2 := os.Stat(fmt.Sprintf("/proc/%d/ns/net", pid))
	return err1 == nil && err2 == nil && !os.SameFile(ours, theirs)
}

// identify returns the ID of a folder, or zero if it can't be found.
func identify(path string) (id folderID) {
	var s unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_INO|unix.STATX_BTIME, &s) != nil {
		return id
	}
	if id.Inode = s.Ino; s.Mask&unix.STATX_BTIME != 0 {
		id.Born = s.Btime.Sec*1e9 + int64(s.Btime.Nsec)
	}
	return id
}
