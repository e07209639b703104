package owner

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
)

// socket is a client's end of a connection. Its fields are decimal numbers.
type socket struct{ uid, inode string }

var errNoPeer = errors.New("the kernel doesn't say who owns your connection; it must be open, and come from a process on this machine")

// checkPeer returns an error unless the other end of a connection belongs to an admitted user or to a task.
func checkPeer(c net.Conn) error {
	client, server := c.RemoteAddr().(*net.TCPAddr), c.LocalAddr().(*net.TCPAddr) //nolint:forcetypeassert // see newGuard
	peer, err := findSocket(client, server)
	switch {
	case err != nil:
		return err
	case !isConnected(c): // the client has reset the connection, so its port may be somebody else's by now
		return errNoPeer
	case slices.Contains(admittedUsers(), peer.uid) || isHeldByTask(peer.inode):
		return nil
	}
	return fmt.Errorf("you are the user with ID %s. To share a cluster, set one up with `mezzo cluster init`", peer.uid)
}

// admittedUsers returns the IDs of root, of this process's user, and of the person who became that user with sudo, su or doas.
func admittedUsers() []string {
	login, _ := os.ReadFile("/proc/self/loginuid") // without a login, it's missing or nobody's ID
	return []string{"0", fmt.Sprint(os.Geteuid()), os.Getenv("SUDO_UID"), string(login)}
}

// findSocket looks up a connected socket. Small kernels and sandboxes lack sock_diag, so it falls back to /proc.
func findSocket(from, to *net.TCPAddr) (socket, error) {
	if s, found := askKernel(from, to); found {
		return s, nil
	}
	if s, err := findInProc(from, to); !errors.Is(err, errNoPeer) {
		return s, err
	}
	return findInProc(from, to) // the kernel can skip a socket while others come and go
}

func findInProc(from, to *net.TCPAddr) (socket, error) {
	if from.IP.To4() != nil {
		if s, err := findIn("tcp", spell(from.IP.To4(), from.Port), spell(to.IP.To4(), to.Port)); !errors.Is(err, errNoPeer) {
			return s, err
		}
	}
	return findIn("tcp6", spell(from.IP.To16(), from.Port), spell(to.IP.To16(), to.Port)) // Java reaches IPv4 with IPv6 sockets
}

// spell formats an address as /proc/net/tcp does.
func spell(ip net.IP, port int) (text string) {
	for word := range slices.Chunk(ip, 4) {
		text += fmt.Sprintf("%08X", binary.NativeEndian.Uint32(word))
	}
	return fmt.Sprintf("%s:%04X", text, port)
}

func findIn(table, from, to string) (socket, error) {
	file, err := os.Open("/proc/self/net/" + table)
	if err != nil {
		return socket{}, fmt.Errorf("%w: %w", errNoPeer, err)
	}
	defer file.Close()
	const state, uid, inode, synSent = 3, 7, 9, "02"
	for lines := bufio.NewScanner(file); lines.Scan(); {
		// A socket that its process has closed has no inode, and is listed as root's.
		if f := strings.Fields(lines.Text()); len(f) > inode && f[1] == from && f[2] == to && f[inode] != "0" && f[state] != synSent {
			return socket{f[uid], f[inode]}, nil
		}
	}
	return socket{}, errNoPeer
}

func isConnected(c net.Conn) (connected bool) {
	switch layer := c.(type) {
	case interface{ NetConn() net.Conn }:
		return isConnected(layer.NetConn())
	case *net.TCPConn:
		raw, _ := layer.SyscallConn() // fails only for nil
		_ = raw.Control(func(fd uintptr) {
			_, err := syscall.Getpeername(int(fd))
			connected = err == nil
		})
	}
	return connected
}
