//go:build linux

package oci

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	goruntime "runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/plainfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/uncounted"
	"github.com/mezzo-cluster/mezzo/plugins/internal/callfilter"
	"github.com/mezzo-cluster/mezzo/plugins/internal/remount"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-oci/first"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/keeper"
)

// Container is one container, as its holder sees it. It's a [keeper.Runner].
type Container struct {
	Runtime runtime
	Folder  string // the OCI bundle
	Sandbox string
	Command first.Command
	Cgroups []string
	Root    root
	Spec    specs.Spec

	Checks       []first.Program
	Capabilities *isolator.Capabilities // as the agent has asked for them
	Memo         []byte
	Hold         string
	Heritage     heritage
	Parent       string                     // its bundle; empty unless the container is nested
	Joins        []specs.LinuxNamespaceType // the parent's namespaces that it's in
	SharedPID    bool                       // its PID namespace isn't its own

	socket     *os.File // leads to the first process
	conn       first.Conn
	input      *bufio.Reader
	first      int
	started    chan struct{} // closed when the first process has its command
	stdin      *os.File      // the command's input, or nil
	writing    sync.RWMutex  // is read-locked until a request for input has its answer
	theirStdin []first.Socket
	files      *os.File       // the root filesystem, if the container has its own
	namespaces []first.Socket // see namespaceFiles
	inherited  []first.Socket // the parent's
	held       first.Socket   // see Hold
	changes    remount.Changes
	score      string // the container's oom_score_adj
}

// Files and folders of a bundle.
const (
	configFile = "config.json"
	rootFolder = "rootfs"
	pidFile    = "pid"
)

// HolderCgroups returns the container's cgroups, so that the holder and the runtime count toward its limits.
func (c *Container) HolderCgroups() []string { return c.Cgroups }

// forUsers are the calls that only root may make.
const forUsers = callfilter.Projects | callfilter.Subvolumes | callfilter.Delays

// Create puts the root filesystem together and lets the runtime create the container.
func (c *Container) Create() (pid int, err error) {
	// The runtime's processes become children of this one, so it learns how they end.
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return 0, fmt.Errorf("become a reaper: %w", err)
	}
	var parent *call
	var parentMounts *os.File
	if c.Parent != "" {
		if parent, parentMounts, err = c.joinParent(); err != nil {
			return 0, fmt.Errorf("join the parent: %w", err)
		}
	}
	if c.Hold != "" {
		if c.held, err = dial(c.Hold); err != nil {
			return 0, fmt.Errorf("hold the agent's ports: %w", err)
		}
	}
	if err := c.makeBundle(parentMounts); err != nil {
		return 0, err
	}
	if c.Root.UID != 0 { // the container inherits this; a runtime's profile can't name calls that are newer than the runtime
		if err := callfilter.Forbid(forUsers); err != nil {
			return 0, err
		}
	}
	if err := c.create(); err != nil {
		return 0, err
	}
	_ = unix.Unmount(uncounted.Networks, unix.MNT_DETACH) // the runtime has joined the container's network by now
	score, _ := os.ReadFile(scoreFile)                    // without it, restrict says what's wrong
	c.score = string(score)
	if err := surviveShortage(); err != nil {
		return 0, err
	}
	if err := c.find(); err != nil {
		return 0, err
	}
	if err := c.openNamespaces(); err != nil {
		return 0, err
	}
	if first.Close(c.inherited...); parent != nil {
		c.endWith(parent)
	}
	return c.first, errors.Join(c.Runtime.move(c.Cgroups, c.first), c.listen()) // not every runtime calls hooks
}

// makeBundle mounts the root filesystem and writes the runtime's configuration.
func (c *Container) makeBundle(parentMounts *os.File) error {
	at := filepath.Join(c.Folder, rootFolder)
	err := c.Root.mount(at)
	if err == nil && slices.Contains(c.Joins, specs.IPCNamespace) {
		err = c.shareMemory(parentMounts)
	}
	if err != nil {
		return err
	}
	if err := c.keepFlags(); err != nil {
		return err
	}
	if len(c.Root.Mounts) > 0 {
		if err := c.addCgroupNamespace(); err != nil {
			return fmt.Errorf("make a cgroup namespace: %w", err)
		}
		if c.files, err = os.OpenFile(at, unix.O_PATH|unix.O_DIRECTORY, 0); err != nil {
			return err
		}
	}
	c.moveEarly()
	config, err := json.Marshal(c.Spec)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(c.Folder, configFile), config, 0o600)
}

// restrictions are the options of a mount, by their flags in statfs(2).
var restrictions = map[int64]string{
	unix.ST_RDONLY: "ro", unix.ST_NOSUID: "nosuid", unix.ST_NODEV: "nodev", unix.ST_NOEXEC: "noexec",
	0x2000: "nosymfollow", // ST_NOSYMFOLLOW; crun 1.8 removes it anyway
}

// keepFlags adds the restrictions of each bind mount to its options. A runtime removes those that the options don't name, so a task
// could write to a folder that the machine has mounted read-only.
func (c *Container) keepFlags() error {
	for i, m := range c.Spec.Mounts {
		if m.Type != "bind" {
			continue
		}
		var fs unix.Statfs_t
		if err := unix.Statfs(m.Source, &fs); err != nil {
			return fmt.Errorf("look at the source of %s: %w", m.Destination, err)
		}
		for flag, option := range restrictions {
			if int64(fs.Flags)&flag != 0 { //nolint:unconvert // the type depends on the architecture
				c.Spec.Mounts[i].Options = append(c.Spec.Mounts[i].Options, option)
			}
		}
	}
	return nil
}

// addCgroupNamespace makes the container's cgroups appear as the root of the hierarchy. If the runtime made the namespace, its own cgroups would
// be the root. The runtime must also stay outside of the namespace: with the mount option nsdelegate, which systemd sets, a process inside can't
// move any process out.
func (c *Container) addCgroupNamespace() error {
	if slices.ContainsFunc(c.Spec.Linux.Namespaces, func(n specs.LinuxNamespace) bool { return n.Type == specs.CgroupNamespace }) {
		return nil // an isolator has chosen one
	}
	var fd int // it stays open until the holder exits
	made := make(chan error)
	go func() {
		goruntime.LockOSThread() // never unlocked, so that nothing else runs in the namespace
		err := unix.Unshare(unix.CLONE_NEWCGROUP)
		if err == nil {
			fd, err = unix.Open("/proc/thread-self/ns/cgroup", unix.O_RDONLY|unix.O_CLOEXEC, 0)
		}
		made <- err
	}()
	if err := <-made; err != nil {
		return err
	}
	path := fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd)
	c.Spec.Linux.Namespaces = append(c.Spec.Linux.Namespaces, specs.LinuxNamespace{Type: specs.CgroupNamespace, Path: path})
	return nil
}

const scoreFile = "/proc/self/oom_score_adj"

// surviveShortage keeps the kernel from killing the holder when the container runs out of memory. Call it after creating the container,
// or the container inherits the protection. Setting oomScoreAdj in the bundle doesn't undo that: some versions of crun ignore a 0.
func surviveShortage() error {
	if err := os.WriteFile(scoreFile, []byte("-1000"), 0); !errors.Is(err, os.ErrPermission) { // without CAP_SYS_RESOURCE
		return err
	}
	return nil
}

// create calls the runtime. The container gets its standard streams from it.
func (c *Container) create() error {
	ours, theirs, err := socketPair()
	if err != nil {
		return err
	}
	defer theirs.Close() //nolint:errcheck // nothing is written through it here
	c.socket, c.conn.Socket, c.input, c.started = ours, ours, bufio.NewReader(ours), make(chan struct{})
	if c.Command.Input {
		var theirStdin *os.File
		if c.stdin, theirStdin, err = socketPair(); err != nil {
			return err
		}
		c.theirStdin = []first.Socket{theirStdin}
	}
	if err := os.MkdirAll(c.Runtime.state(), 0o700); err != nil {
		return err
	}
	cmd := c.Runtime.command(context.Background(), "create", "--bundle", c.Folder, "--pid-file", filepath.Join(c.Folder, pidFile), c.Runtime.ID)
	// An archive may have replaced these with pipes or links.
	stdout, err := plainfile.OpenOwn(filepath.Join(c.Sandbox, "stdout"), os.O_WRONLY|os.O_APPEND)
	if err != nil {
		return err
	}
	defer stdout.Close() //nolint:errcheck // nothing is written through it here
	stderr, err := plainfile.OpenOwn(filepath.Join(c.Sandbox, "stderr"), os.O_WRONLY|os.O_APPEND)
	if err != nil {
		return err
	}
	defer stderr.Close() //nolint:errcheck // as above
	cmd.Stdin, cmd.Stdout, cmd.Stderr = theirs, stdout, stderr
	info, err := stderr.Stat()
	if err != nil {
		return err
	}
	if err := cmd.Run(); err != nil {
		return c.Runtime.failure("create", err, readFrom(filepath.Join(c.Sandbox, "stderr"), info.Size()))
	}
	return nil
}

// readFrom returns what was added to a file. The runtime's last words are at the end.
func readFrom(path string, offset int64) string {
	const most = 64 << 10
	f, err := plainfile.Open(path, os.O_RDONLY|syscall.O_NOFOLLOW)
	if err != nil {
		return ""
	}
	defer f.Close() //nolint:errcheck // only read
	text := make([]byte, most)
	n, _ := f.ReadAt(text, offset)
	return string(text[:n])
}

// find reads the ID of the container's first process. It must be a child of this one: whatever a runtime says, nobody else's processes
// get into the container's cgroup, or are killed with it.
func (c *Container) find() error {
	text, err := os.ReadFile(filepath.Join(c.Folder, pidFile))
	if err != nil {
		return fmt.Errorf("%s create succeeded, but doesn't say which process it started: %w", c.Runtime.Path, err)
	}
	if c.first, err = strconv.Atoi(strings.TrimSpace(string(text))); err != nil {
		return fmt.Errorf("%s create says that it started the process %.100q", c.Runtime.Path, text)
	}
	p, err := procfs.NewProc(c.first)
	if err == nil {
		var stat procfs.ProcStat
		if stat, err = p.Stat(); err == nil && stat.PPID != os.Getpid() {
			err = errors.New("it has another parent")
		}
	}
	if err != nil {
		return fmt.Errorf("%s create says that it started process %d, which isn't true: %w", c.Runtime.Path, c.first, err)
	}
	return nil
}

// Start lets the runtime start the first process, and waits until that has started the command.
func (c *Container) Start() error {
	if err := c.Runtime.call(context.Background(), "start", c.Runtime.ID); err != nil {
		return err
	}
	if err := c.conn.Send(c.Command, c.theirStdin...); err != nil {
		return fmt.Errorf("the container ended before its command started: %w", err)
	}
	first.Close(c.theirStdin...)
	defer close(c.started)
	// A runtime that doesn't pass the answer on is no reason to wait forever.
	const patience = 10 * time.Second
	_ = c.socket.SetReadDeadline(time.Now().Add(patience))
	line, err := c.input.ReadSlice('\n') // unlike ReadString, it limits the line's length
	_ = c.socket.SetReadDeadline(time.Time{})
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	if err != nil || strings.TrimSpace(string(line)) != first.Started {
		return errors.New("the container's first process ended before it started the command; see stderr in the sandbox")
	}
	return nil
}

// Wait waits for the first process, with which the container ends.
func (c *Container) Wait() isolator.ExitStatus {
	var ended syscall.WaitStatus
	for pid := 0; pid != c.first; {
		var err error
		// This also reaps the calls of Signal, which doesn't need their status.
		if pid, err = syscall.Wait4(-1, &ended, 0, nil); err != nil && !errors.Is(err, syscall.EINTR) {
			return isolator.ExitStatus{}
		}
	}
	if c.SharedPID {
		c.sweep()
	}
	// The input may be what has ended the command. Its sender must learn that it was taken, before the holder exits.
	if c.stdin != nil {
		_ = c.stdin.SetWriteDeadline(time.Now()) // ends a write that is waiting
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	// The socket has the status if it was the command that ended. Processes of the container can't keep it open.
	_ = c.socket.SetReadDeadline(time.Now().Add(time.Second))
	line, err := c.input.ReadSlice('\n')
	if status, e := strconv.ParseUint(strings.TrimSpace(string(line)), 10, 16); err == nil && e == nil && !ended.Signaled() {
		return keeper.StatusOf(syscall.WaitStatus(status))
	}
	return keeper.StatusOf(ended)
}

// Signal lets the runtime send a signal to the first process, which passes it on.
func (c *Container) Signal(s syscall.Signal) {
	_ = c.Runtime.signal(context.Background(), s) // the runtime's log has the reason
}
