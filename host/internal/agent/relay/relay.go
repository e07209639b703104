// Package relay gives each principal its own socket for executors, and passes the connections on to the agent. A task can flood or block
// only its own principal's socket. It can't find the others, because their folders have random names.
//
// Before Linux 6.16, nothing keeps the client of a Unix socket from sending descriptors. The kernel closes them in the thread that reads
// from the socket. If one is a locked pipe or a lingering socket, that thread blocks, and its process may be unable to exit. So on those
// kernels, a separate process, the relay, serves each socket, and the agent reads only from relays.
//
// The package imports no other part of the agent except initproto.
package relay

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
)

const (
	socketName = "agent.sock"
	// private is the folder that only the agent's user can enter.
	private = "private"
	// everybody is the key of the socket that all principals share.
	everybody = "everybody"
	// restartPause is how long to wait before replacing a relay that has failed.
	restartPause = 200 * time.Millisecond
)

// Config describes an agent's sockets.
type Config struct {
	// Folder contains a subfolder for each principal, named with a hash of the principal, a dash, and a random suffix.
	Folder string
	// Shared is the folder of the socket that earlier releases gave to all executors. It's served if it exists, or if Folder is too long.
	Shared string
	// InitPath is the path of mezzo-init. If it's empty, there are no relays.
	InitPath string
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
	listener    *net.UnixListener // where the agent accepts: the socket itself, or a private one for its relay; nil if it isn't open
	input       io.Closer         // closing it stops the relay; nil if there is none
	wanted      bool              // false once it's told to stop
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
		listener: listener{
			address: &net.UnixAddr{Net: "unix", Name: c.Folder}, next: make(chan accepted), done: make(chan struct{}),
			log: c.Log, unread: map[string]int{},
		},
	}
	if s.tooLong {
		c.Log.Warn("all executors share one socket, which any task can block: use a shorter runtime_dir", "folder", c.Folder)
	}
	for _, e := range entries {
		if key, _, ok := strings.Cut(e.Name(), "-"); ok {
			s.sockets[key] = &socket{key: key, folder: filepath.Join(c.Folder, e.Name()), wanted: true}
		}
	}
	if _, err := os.Stat(c.Shared); err == nil {
		s.sockets[everybody] = &socket{key: everybody, folder: c.Shared, wanted: true}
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
	r.wanted, r.recent = true, true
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

// serve opens a socket and starts its relay, if needed. The caller holds s.mu.
func (s *Set) serve(r *socket) error {
	if s.closed || !r.wanted {
		return nil
	}
	relayed := s.config.InitPath != ""
	if r.listener == nil {
		listen, at := s.listenIn, r.folder
		if relayed {
			listen, at = s.listenPrivately, r.key
		}
		l, err := listen(at)
		if err != nil {
			return err
		}
		r.listener = l
		go s.listener.feed(r.key, l)
	}
	if relayed && r.input == nil {
		return s.spawn(r)
	}
	return nil
}

// stop closes a socket, and tells its relay to exit. The caller holds s.mu.
func (r *socket) stop() {
	if r.listener != nil {
		_ = r.listener.Close()
		r.listener = nil
	}
	if r.input != nil {
		_ = r.input.Close()
	}
}

func (s *Set) spawn(r *socket) error {
	l, err := s.listenIn(r.folder)
	if err != nil {
		return err
	}
	file, err := l.File()
	_ = l.Close() // the file keeps the socket open
	if err != nil {
		return err
	}
	defer file.Close()                                                                     //nolint:errcheck // the relay has its own
	file.Fd()                                                                              // sets blocking mode
	cmd := exec.Command(s.config.InitPath, initproto.RelayArg, r.listener.Addr().String()) //nolint:gosec,noctx // ours
	cmd.Env, cmd.Dir, cmd.ExtraFiles = []string{"GOMAXPROCS=2"}, "/", []*os.File{file}
	input, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	r.input = input
	go func() {
		if cmd.Wait() != nil { // a blocked process isn't replaced before it's gone, so they can't pile up
			time.Sleep(restartPause)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		r.input = nil
		s.start(r)
	}()
	return nil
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

// Sweep removes unused sockets and stops their relays. It keeps the sockets of the given principals, and those that Socket has returned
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
		r.wanted = false
		_ = os.RemoveAll(r.folder)
		if r.stop(); r.input == nil {
			delete(s.sockets, key)
		}
	}
}

// Close closes all sockets, but doesn't wait for relays. The folders stay for the next agent, unless Sweep has removed them.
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
