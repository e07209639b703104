// Package relay gives each principal its own socket for executors, and passes the connections on to the agent. A task can flood or block
// only its own principal's socket. It can't find the others, because their folders have random names.
//
// The package imports no other part of the agent.
package relay

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
)

const (
	socketName = "agent.sock"
	// private is the folder that only the agent's user can enter.
	private = "private"
	// everybody is the key of the socket that all principals share.
	everybody = "everybody"
)

// Config describes an agent's sockets.
type Config struct {
	// Folder contains a subfolder for each principal, named with a hash of the principal, a dash, and a random suffix.
	Folder string
	// Shared is the folder of the socket that earlier releases gave to all executors. It's served if it exists, or if Folder is too long.
	Shared string
	// Control is for net.ListenConfig.
	Control func(network, address string, c syscall.RawConn) error
	Log     *slog.Logger
}

// Set manages an agent's sockets. Its methods are safe for concurrent use.
type Set struct {
	config   Config
	listener listener
	tooLong  bool // the path of a principal's socket would be too long

	mu      sync.Mutex
	closed  bool
	sockets map[string]*socket // by key
}

// socket is a principal's socket, or the shared one.
type socket struct {
	key, folder string
	listener    *net.UnixListener // nil if it isn't open
	recent      bool              // Socket has returned it since the last Sweep
}

// Open returns a Set that serves the sockets left by the previous agent.
func Open(c Config) (*Set, error) {
	if tooLong(c.Shared) {
		return nil, fmt.Errorf("a path in %s would be too long for a socket", c.Shared)
	}
	if err := makeHidden(c.Folder); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(c.Folder)
	if err != nil {
		return nil, err
	}
	s := &Set{
		config: c, sockets: map[string]*socket{}, tooLong: tooLong(c.newFolder(keyOf(""))),
		listener: listener{address: &net.UnixAddr{Net: "unix", Name: c.Folder}, next: make(chan accepted), done: make(chan struct{})},
	}
	if s.tooLong {
		c.Log.Warn("all executors share one socket, which any task can block: use a shorter runtime_dir", "folder", c.Folder)
	}
	for _, e := range entries {
		if key, _, ok := strings.Cut(e.Name(), "-"); ok {
			s.sockets[key] = &socket{key: key, folder: filepath.Join(c.Folder, e.Name())}
		}
	}
	if _, err := os.Stat(c.Shared); err == nil {
		s.sockets[everybody] = &socket{key: everybody, folder: c.Shared}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.sockets {
		s.start(r)
	}
	return s, nil
}

// Listener returns one listener for all sockets. The host in a connection's RemoteAddr identifies its principal.
func (s *Set) Listener() net.Listener { return &s.listener }

func (c Config) newFolder(key string) string {
	return filepath.Join(c.Folder, key+"-"+rand.Text()[:14]) // the paths of sockets must be short
}

func tooLong(folder string) bool {
	return len(filepath.Join(folder, socketName)) >= len(syscall.RawSockaddrUnix{}.Path)
}

// makeHidden makes a folder that everybody can enter, but that only its owner can list.
func makeHidden(folder string) error {
	if err := os.MkdirAll(folder, 0o711); err != nil {
		return err
	}
	return os.Chmod(folder, 0o711) //nolint:gosec // see above
}

func keyOf(principal string) string {
	sum := sha256.Sum256([]byte(principal))
	return hex.EncodeToString(sum[:8])
}

// Socket returns the path of a principal's socket, and opens it if necessary. After Close, it only makes the folder, and the next
// agent opens the socket.
func (s *Set) Socket(principal string) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := keyOf(principal)
	folder := s.config.newFolder(key)
	if s.tooLong {
		key, folder = everybody, s.config.Shared
	}
	r := s.sockets[key]
	if r == nil {
		r = &socket{key: key, folder: folder}
		s.sockets[key] = r
	}
	r.recent = true
	if err := errors.Join(makeHidden(r.folder), s.serve(r)); err != nil {
		return "", fmt.Errorf("serve a socket for executors: %w", err)
	}
	return filepath.Join(r.folder, socketName), nil
}

// start is like serve, but logs the error. Sweep tries again.
func (s *Set) start(r *socket) {
	if err := s.serve(r); err != nil {
		s.config.Log.Error("socket for executors not served", "error", err)
	}
}

// serve opens a socket, unless it's open. The caller holds s.mu.
func (s *Set) serve(r *socket) (err error) {
	if s.closed || r.listener != nil {
		return nil
	}
	if r.listener, err = s.listenIn(r.folder); err == nil {
		go s.listener.feed(r.key, r.listener)
	}
	return err
}

// stop closes a socket. The caller holds s.mu.
func (r *socket) stop() {
	if r.listener != nil {
		_ = r.listener.Close()
	}
}

// listenAt creates or replaces a socket.
func (s *Set) listenAt(path string) (*net.UnixListener, error) {
	_ = os.Remove(path)
	l, err := (&net.ListenConfig{Control: s.config.Control}).Listen(context.Background(), "unix", path)
	if err != nil {
		return nil, err
	}
	return l.(*net.UnixListener), nil //nolint:forcetypeassert // always, for "unix"
}

// listenPrivately creates or replaces a socket that only the agent's user can reach.
func (s *Set) listenPrivately(name string) (*net.UnixListener, error) {
	folder := filepath.Join(s.config.Folder, private)
	if err := os.MkdirAll(folder, 0o700); err != nil { // each time: an empty folder in a temporary location may get deleted
		return nil, err
	}
	return s.listenAt(filepath.Join(folder, name))
}

// listenIn creates or replaces the socket in a folder. It binds the socket to a different path and then renames it, because anybody can see
// the bound path in /proc/net/unix.
func (s *Set) listenIn(folder string) (*net.UnixListener, error) {
	path := filepath.Join(folder, socketName)
	if runtime.GOOS == "windows" {
		return s.listenAt(path)
	}
	l, err := s.listenPrivately("new")
	if err != nil {
		return nil, err
	}
	first := l.Addr().String()
	if err := errors.Join(os.Chmod(first, 0o666), os.Rename(first, path)); err != nil { //nolint:gosec // tokens protect it
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// Sweep removes unused sockets. It keeps the sockets of the given principals, and those that Socket has returned
// since the last Sweep.
func (s *Set) Sweep(principals []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	used := map[string]bool{everybody: len(principals) > 0}
	for _, p := range principals {
		used[keyOf(p)] = true
	}
	for key, r := range s.sockets {
		if used[key] || r.recent {
			r.recent = false
			s.start(r)
			continue
		}
		_ = os.RemoveAll(r.folder)
		r.stop()
		delete(s.sockets, key)
	}
}

// Close closes all sockets. The folders stay for the next agent, unless Sweep has removed them.
func (s *Set) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	_ = s.listener.Close()
	for _, r := range s.sockets {
		r.stop()
	}
	_ = os.RemoveAll(filepath.Join(s.config.Folder, private))
	_ = os.Remove(s.config.Folder)
}
