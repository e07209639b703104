// Package relay gives each principal its own socket for executors. A separate process, the relay, serves each socket.
//
// Before Linux 6.16, nothing keeps the client of a Unix socket from sending descriptors. The kernel closes them in the thread that reads
// from the socket. If one is a locked pipe or a lingering socket, that thread blocks, and its process may be unable to exit. So the agent
// reads only from relays, and a task can block only its own principal's relay. It can't find the others, because their folders have random
// names.
//
// The package imports no other part of the agent except initproto.
package relay

import (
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
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/containerizer/initproto"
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

// Config describes an agent's relays.
type Config struct {
	// Folder contains a subfolder for each principal, named with a hash of the principal, a dash, and a random suffix.
	Folder string
	// Shared is the folder of the socket that is used without relays. If it exists, it gets a relay too, since executors may still use it.
	Shared string
	// InitPath is the path of mezzo-init.
	InitPath string
	Log      *slog.Logger
}

// Set manages an agent's relays. Its methods are safe for concurrent use.
type Set struct {
	config Config

	mu     sync.Mutex
	closed bool
	relays map[string]*relay // by key
}

// relay is a socket and its process.
type relay struct {
	folder string
	input  io.Closer // closing it stops the process; nil if there is no process
	wanted bool      // false once it's told to stop
	recent bool      // Socket has returned it since the last Sweep
}

// Upstream returns the path at which the agent must listen, and makes its folder.
func (c Config) Upstream() (string, error) {
	folder := filepath.Join(c.Folder, private)
	if err := os.MkdirAll(c.Folder, 0o711); err != nil {
		return "", err
	}
	return filepath.Join(folder, socketName), errors.Join(os.Chmod(c.Folder, 0o711), os.MkdirAll(folder, 0o700)) //nolint:gosec // it can't be listed
}

// Open returns a Set that serves the sockets left by the previous agent.
func Open(c Config) (*Set, error) {
	entries, err := os.ReadDir(c.Folder)
	if err != nil {
		return nil, err
	}
	s := &Set{config: c, relays: map[string]*relay{}}
	for _, e := range entries {
		if key, _, ok := strings.Cut(e.Name(), "-"); ok {
			s.relays[key] = &relay{folder: filepath.Join(c.Folder, e.Name()), wanted: true}
		}
	}
	if _, err := os.Stat(c.Shared); err == nil {
		s.relays[everybody] = &relay{folder: c.Shared, wanted: true}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.relays {
		s.start(r)
	}
	return s, nil
}

func keyOf(principal string) string {
	sum := sha256.Sum256([]byte(principal))
	return hex.EncodeToString(sum[:8])
}

// Socket returns the path of a principal's socket, and starts its relay if necessary.
func (s *Set) Socket(principal string) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := keyOf(principal)
	r := s.relays[key]
	if r == nil {
		r = &relay{folder: filepath.Join(s.config.Folder, key+"-"+rand.Text()[:14])} // the paths of sockets must be short
		s.relays[key] = r
	}
	r.wanted, r.recent = true, true
	if r.input == nil {
		if err := s.spawn(r); err != nil {
			return "", fmt.Errorf("serve a socket for executors: %w", err)
		}
	}
	return filepath.Join(r.folder, socketName), nil
}

// start starts a relay's process if it needs one. If that fails, Sweep tries again. The caller holds s.mu.
func (s *Set) start(r *relay) {
	if s.closed || !r.wanted || r.input != nil {
		return
	}
	if err := s.spawn(r); err != nil {
		s.config.Log.Error("socket for executors not served", "error", err)
	}
}

func (s *Set) spawn(r *relay) error {
	listener, err := s.listen(r.folder)
	if err != nil {
		return err
	}
	defer listener.Close()                                                                                          //nolint:errcheck // the relay has its own
	cmd := exec.Command(s.config.InitPath, initproto.RelayArg, filepath.Join(s.config.Folder, private, socketName)) //nolint:gosec,noctx // ours
	cmd.Env, cmd.Dir, cmd.ExtraFiles = []string{"GOMAXPROCS=2"}, "/", []*os.File{listener}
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

// listen creates or replaces the socket in a folder. It binds the socket to a different path and then renames it, because anybody can see
// the bound path in /proc/net/unix.
func (s *Set) listen(folder string) (*os.File, error) {
	path, first := filepath.Join(folder, socketName), filepath.Join(s.config.Folder, private, "new")
	if len(path) >= len(syscall.RawSockaddrUnix{}.Path) {
		return nil, fmt.Errorf("a path in %s would be too long for a socket: use a shorter runtime_dir", s.config.Folder)
	}
	_ = os.Remove(first)
	l, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: first})
	if err != nil {
		return nil, err
	}
	defer l.Close() //nolint:errcheck // the file keeps the socket open
	if err := os.MkdirAll(folder, 0o711); err != nil {
		return nil, err
	}
	if err := errors.Join(os.Chmod(folder, 0o711), os.Chmod(first, 0o666), os.Rename(first, path)); err != nil { //nolint:gosec // tokens protect it
		return nil, err
	}
	f, err := l.File()
	if err == nil {
		f.Fd() // sets blocking mode
	}
	return f, err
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
	for key, r := range s.relays {
		if used[key] || r.recent {
			r.recent = false
			s.start(r)
			continue
		}
		r.wanted = false
		_ = os.RemoveAll(r.folder)
		if r.input == nil {
			delete(s.relays, key)
		} else {
			_ = r.input.Close()
		}
	}
}

// Close stops all relays, but doesn't wait for them. The folders stay for the next agent, unless Sweep has removed them.
func (s *Set) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, r := range s.relays {
		if r.input != nil {
			_ = r.input.Close()
		}
	}
	_ = os.RemoveAll(filepath.Join(s.config.Folder, private))
	_ = os.Remove(s.config.Folder)
}
