//go:build linux

package cni

import (
	"os"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/procfolder"
)

// maxDescriptors is how many descriptors of one container each look examines. A task can have millions at little cost to itself.
// After that, only the first fewDescriptors of each process are examined, which is where servers have their listeners.
const maxDescriptors, fewDescriptors = 100_000, 64

// portsOf examines up to most descriptors of a process. It returns the ports of those that are among the sockets, and how many it
// has examined.
func portsOf(pid, most int, sockets map[string]uint64) (ports []uint64, examined int) {
	folder, err := os.Open(procfolder.Of(pid) + "/fd")
	if err != nil {
		return nil, 0
	}
	defer folder.Close()
	names, _ := folder.Readdirnames(most) // the process may have ended
	var target [32]byte                   // enough for a socket
	for _, name := range names {
		n, _ := unix.Readlinkat(int(folder.Fd()), name, target[:])
		if port, ok := sockets[string(target[:max(n, 0)])]; ok {
			ports = append(ports, port)
		}
	}
	return ports, len(names)
}
