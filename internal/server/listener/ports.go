//go:build unix

package listener

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/sys/spawn"
)

// Ports keeps the ports of an agent and of the masters on its machine, so that no task takes them while these are down.
//
// It puts bound sockets into the queue of a socket that nobody reads. They stay open until every process that has that socket has
// closed it, so each container needs only one descriptor, also for the ports of masters that are found later.
type Ports struct {
	log *slog.Logger
	in  *os.File
	// Out is the socket that containers get.
	Out *os.File

	mu      sync.Mutex
	closed  bool
	masters map[string]bool // those whose ports are kept
}

// NewPorts returns an empty set.
func NewPorts(log *slog.Logger) (*Ports, error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|spawn.CloseOnExec, 0)
	if err != nil {
		return nil, fmt.Errorf("keep ports: %w", err)
	}
	syscall.CloseOnExec(pair[0])
	syscall.CloseOnExec(pair[1])
	return &Ports{
		log: log, in: os.NewFile(uintptr(pair[0]), "kept ports"), Out: os.NewFile(uintptr(pair[1]), "kept ports"), masters: map[string]bool{},
	}, nil
}

// KeepOwn keeps the port of a listener of this process.
func (k *Ports) KeepOwn(l net.Listener) error {
	port, err := keepPort(l)
	if port == nil || err != nil {
		return err
	}
	KeepLocalhost(l.Addr(), k.log, k.put)
	return k.put(port)
}

// KeepMaster keeps the port of a running master. It does nothing if the port is already kept or can't be kept.
func (k *Ports) KeepMaster(master string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed || k.masters[master] {
		return
	}
	port, address := keepMasterPort(master)
	if port == nil {
		return
	}
	KeepLocalhost(address, k.log, k.put)
	if err := k.put(port); err != nil {
		k.log.Warn("a task could take the master's port while the master is down", "master", master, "error", err)
		return
	}
	k.masters[master] = true
}

// put moves a socket into the queue.
func (k *Ports) put(port *os.File) error {
	err := syscall.Sendmsg(int(k.in.Fd()), []byte{0}, syscall.UnixRights(int(port.Fd())), nil, 0) //nolint:gosec // descriptors
	return errors.Join(err, port.Close())
}

// Close stops keeping ports, except those that containers keep.
func (k *Ports) Close() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.closed = true
	_ = k.in.Close()
	_ = k.Out.Close()
}

// OpenFiles returns how many files this process can open. Go raises this to the hard limit at the start, but not for
// the programs that a daemon starts.
func OpenFiles() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return fewFiles
	}
	return int(min(limit.Cur, 1<<20)) //nolint:gosec // it is small
}
