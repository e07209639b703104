//go:build linux

package cni

import (
	"bytes"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// maxDescriptors is how many descriptors of one container each look examines. A task can have millions at little cost to itself.
// After that, only the first fewDescriptors of each process are examined, which is where servers have their listeners.
const maxDescriptors, fewDescriptors = 100_000, 64

// portsOf examines up to most descriptors of a process. It returns the ports of those that are among the sockets, and how many it
// has examined.
func portsOf(pid, most int, sockets map[string]uint64) (ports []uint64, examined int) {
	folder, err := os.Open(kernel.ProcFolder(pid) + "/fd")
	if err != nil {
		return nil, 0
	}
	defer folder.Close()
	names, _ := folder.Readdirnames(most) // the process may have ended
	for _, name := range names {
		if port, ok := sockets[socketAt(int(folder.Fd()), name)]; ok {
			ports = append(ports, port)
		}
	}
	return ports, len(names)
}

// socketAt returns the socketKey of a descriptor in a folder of /proc, or "" if it isn't a socket.
func socketAt(folder int, name string) string {
	var target [32]byte // enough for a socket
	n, _ := unix.Readlinkat(folder, name, target[:])
	if !bytes.HasPrefix(target[:max(n, 0)], []byte("socket:")) {
		return ""
	}
	var stat unix.Statx_t
	// It may be another file by now, so don't wait for its file system.
	err := unix.Statx(folder, name, unix.AT_STATX_DONT_SYNC, unix.STATX_TYPE|unix.STATX_INO|unix.STATX_UID, &stat)
	if err != nil || stat.Mode&unix.S_IFMT != unix.S_IFSOCK {
		return ""
	}
	return socketKey(strconv.FormatUint(stat.Ino, 10), strconv.FormatUint(uint64(stat.Uid), 10))
}

// socketKey identifies a socket. The inode number isn't enough: it comes from a 32-bit counter, which a task can wrap around to give its
// listener the number of another task's socket.
func socketKey(inode, uid string) string { return inode + " " + uid }
