package transport

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/process"
)

// SocketPrefix is the prefix of the addresses of Unix sockets. The path follows.
const SocketPrefix = "unix:"

// ListenSocket listens on a Unix socket that only root and this process's user can use. It removes the socket of a
// previous master that was killed.
func ListenSocket(path string, log *slog.Logger) (net.Listener, error) {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(filepath.Dir(dir), 0o711); err != nil {
		return nil, fmt.Errorf("listen for agents: %w", err)
	}
	if err := os.RemoveAll(dir); err != nil {
		return nil, fmt.Errorf("listen for agents: %w", err)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, fmt.Errorf("listen for agents: %w", err)
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("listen for agents on %s: %w", path, err)
	}
	return trustedListener{l, log}, nil
}

// trustedListener accepts only connections from root and this process's user.
type trustedListener struct {
	net.Listener

	log *slog.Logger
}

// Accept implements net.Listener.
func (l trustedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if err = checkPeer(conn); err == nil {
			return conn, nil
		}
		l.log.Warn("rejected a connection to the socket for agents", "error", err)
		_ = conn.Close()
	}
}

// Close implements net.Listener. It removes the socket's folder.
func (l trustedListener) Close() error {
	err := l.Listener.Close()
	_ = os.Remove(filepath.Dir(l.Addr().String()))
	return err
}

// checkPeer returns an error unless the process at the other end of a Unix socket runs as root or as this process's
// user.
func checkPeer(conn net.Conn) error {
	uid, err := process.PeerUID(conn.(syscall.Conn)) //nolint:forcetypeassert // Unix connections are
	if errors.Is(err, errors.ErrUnsupported) {
		return nil // not on Linux: only the socket's folder keeps others out
	}
	if err != nil {
		return fmt.Errorf("find the user at the other end: %w", err)
	}
	if uid != 0 && uid != os.Geteuid() {
		return fmt.Errorf("the process at the other end runs as user %d, not as root or user %d", uid, os.Geteuid())
	}
	return nil
}
