//go:build unix

package initclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	goruntime "runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// handleVersion is the version of a Record. Increase it if an older runtime would misread a new Record.
const handleVersion = 1

// Record is the data in a container's handle. Older agents started containers themselves and wrote checkpoints with the
// same field names, so their checkpoints are valid handles too.
type Record struct {
	Boot  string `json:"boot"` // Pid and Start are valid only during this boot
	Pid   int    `json:"pid,omitempty"`
	Start uint64 `json:"start,omitempty"`
	// Control says that the first process is a mezzo-init with a control socket. The mezzo-init of older releases has
	// no such socket, and forwards the signals that it receives.
	Control bool `json:"control,omitempty"`
	// SharedPID says that the container is in the machine's pid namespace, although this runtime normally creates one.
	SharedPID bool `json:"shared_pid,omitempty"`
	// JoinedNetwork is the path of the network namespace that the container joined. Only one of mezzo-init's threads is in that namespace.
	JoinedNetwork string `json:"joined_network,omitempty"`
	// Guest says that the container has no mezzo-init of its own, so its first process is the command itself. That
	// process's parent, called the host, is the root container's mezzo-init.
	Guest     bool     `json:"guest,omitempty"`
	HostPid   int      `json:"host_pid,omitempty"`
	HostStart uint64   `json:"host_start,omitempty"`
	Heritage  Heritage `json:"heritage,omitzero"`
}

// Heritage is what nested containers and sessions need to know about a container.
type Heritage struct {
	// Sandbox is the sandbox's path on the machine, and Inside is its path in the container.
	Sandbox string `json:"sandbox,omitempty"`
	Inside  string `json:"inside,omitempty"`
	// Hosts says that the container is in the pid namespace of a mezzo-init that can start other containers; see Record.Guest.
	Hosts bool `json:"hosts,omitempty"`
	// Idle says that the container has no command.
	Idle bool `json:"idle,omitempty"`
	// Traces says that the container could use ptrace to take over its mezzo-init or any process that enters the container.
	Traces bool `json:"traces,omitempty"`
}

// Process is a container's first process.
type Process interface {
	// Signal signals the command's process group. Stop starts the grace period. Neither returns an error if the process has ended.
	Signal(ctx context.Context, s syscall.Signal) error
	Stop(ctx context.Context, s initproto.Stopping) error
	// Kill starts to kill all processes of the container.
	Kill()
	// Wait returns when all processes of the container have ended, or with an error when ctx ends.
	Wait(ctx context.Context) error
	// Ended reports whether the process itself has ended.
	Ended() bool
	// Close frees the runtime's resources for the process. It doesn't end the process.
	Close()
}

// Container is a container, or a session in one. Its exported fields don't change once it's launched.
type Container struct {
	Record
	ID     string
	Parent *Container // nil for a root container
	Status string     // the path of the container's status file
	First  Process    // the first process; nil if it ended before this runtime started
	// Killed is closed by Kill.
	Killed chan struct{}

	runtime *Runtime
	name    string // mezzo-init's argument, used to find the process if there's no handle
	session bool
	charged bool // the container's memory is charged to its parent's cgroup
	killing sync.Once
	// ended returns a channel that is closed when First.Wait has returned. The first call starts that wait.
	ended func() <-chan struct{}
	gone  atomic.Bool // First.Wait has succeeded

	mu      sync.Mutex
	socket  *os.File   // the start socket; open until the command is released (allowed to start)
	ready   bool       // mezzo-init has set everything up
	started bool       // this runtime has released the command
	kept    []*os.File // see Keep
	input   *input
	closed  bool
}

func (r *Runtime) newContainer(instance, id string) *Container {
	c := &Container{ID: id, Status: filepath.Join(r.Folder, instance, id), Killed: make(chan struct{}), runtime: r, name: instance + "/" + id}
	c.Boot = r.boot
	c.ended = sync.OnceValue(func() <-chan struct{} {
		done := make(chan struct{})
		go func() {
			defer close(done)
			c.gone.Store(c.First == nil || c.First.Wait(r.ctx) == nil)
		}()
		return done
	})
	return c
}

func (c *Container) restore(h isolator.Handle) (err error) {
	if h.HandleVersion > handleVersion {
		return fmt.Errorf("a newer release has started it (its handle has version %d)", h.HandleVersion)
	}
	r := c.runtime
	if err := json.Unmarshal(h.Data, &c.Record); err != nil || c.Pid == 0 || c.Boot != r.boot {
		return err
	}
	if c.Guest && r.System == nil {
		return errors.New("the linux launcher has started it")
	} else if c.Guest {
		c.First, err = r.System.FindGuest(c)
		return err
	}
	p, err := proc.Find(c.Pid, c.Start, c.Status)
	if p != nil {
		c.First = &initProcess{Process: p, c: c}
	}
	return err
}

// Root returns the container at the top of the tree.
func (c *Container) Root() *Container {
	for c.Parent != nil {
		c = c.Parent
	}
	return c
}

// Own reports whether this runtime started the container's mezzo-init. If so, mezzo-init is from the same release as the runtime.
func (c *Container) Own() bool {
	p, ok := c.First.(*initProcess)
	return ok && p.Child
}

// Alive reports whether the first process is known to be running.
func (c *Container) Alive() bool { return c.First != nil && !c.First.Ended() }

// plain reports whether the container lacks its own PID namespace. If so, its other processes can outlive the first process.
func (c *Container) plain() bool { return c.runtime.System == nil || c.SharedPID || c.session }

// ControlFolder returns the folder that holds all control sockets. Only the runtime's user can enter it.
func (c *Container) ControlFolder() string { return filepath.Dir(c.Status) + ".control" }

// bundle returns the folder of the container's OCI bundle. Only containers with hooks have a bundle.
func (c *Container) bundle() string { return filepath.Join(filepath.Dir(c.Status)+".bundle", c.ID) }

// Keep keeps a file open until mezzo-init has set the container up, and returns a path by which mezzo-init can open the file.
func (c *Container) Keep(f *os.File) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.kept = append(c.kept, f)
	return proc.PathOf(f)
}

// Kill starts to kill all processes of the container.
func (c *Container) Kill() {
	c.killing.Do(func() {
		if close(c.Killed); c.First != nil {
			c.First.Kill()
		}
	})
}

func (c *Container) await(ctx context.Context) error {
	select {
	case <-c.ended():
	case <-ctx.Done():
		return ctx.Err()
	}
	if !c.gone.Load() {
		return sdk.Errorf(sdk.Unavailable, "the runtime is ending")
	}
	return nil
}

// settle reports whether an earlier runtime let the command start. If there's no sign that it did, settle kills the container.
func (c *Container) settle(ctx context.Context) bool {
	if c.released(ctx) || c.First == nil {
		return c.released(ctx)
	}
	// The process writes Released to the status file before it runs the command, and can't write anything once it's killed.
	// So after Kill, the result of c.released is final, even if the process is slow to exit.
	c.Kill()
	return c.released(ctx)
}

// released reports whether the status file says that the command was allowed to start. If the file is gone, it returns true if mezzo-init
// is still running when ctx ends. That's because a mezzo-init that's still waiting to start exits almost at once when its runtime dies.
func (c *Container) released(ctx context.Context) bool {
	for {
		alive := c.Alive()
		status, exists := ReadStatus(c.Status)
		if !alive || status.Released || exists && c.Guest { // don't wait for a guest's process, because a task may have suspended it
			return status.Released
		}
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			if !exists {
				c.runtime.Log.Warn("the status file is gone, so the container's exit status will be unknown", "container", c.ID, "file", c.Status)
			}
			return !exists
		}
	}
}

func (c *Container) exit() isolator.ExitStatus {
	s, _ := ReadStatus(c.Status)
	// If mezzo-init exited while no runtime was running, the command's PID may have been reused. On Linux, the command died with
	// mezzo-init, so there's nothing to kill. On other systems the command keeps running, so kill the PID despite the risk.
	stale := c.First == nil && (goruntime.GOOS == "linux" || c.Boot != c.runtime.boot)
	if !s.Exited && !s.Reaped && s.Pid > 0 && c.plain() && !stale {
		killGroup(s.Pid) // mezzo-init was killed before it could kill the group
	}
	select {
	case <-c.Killed:
		s.Killed = true
	default:
	}
	switch {
	case s.Exited:
		return isolator.ExitOf(s.WaitStatus)
	case s.Killed, c.Guest && s.Released && !s.Newer: // mezzo-init was killed, so it left no status
		return isolator.ExitOf(int(syscall.SIGKILL))
	case s.Newer:
		c.runtime.Log.Warn("a newer release recorded how the container ended, and this one can't read it", "container", c.ID, "file", c.Status)
	}
	return isolator.ExitStatus{}
}

// close frees the runtime's resources for the container. If the command wasn't released, mezzo-init exits.
func (c *Container) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	closeFiles(append(c.kept, c.socket)...)
	if c.input != nil {
		_ = c.input.Close()
	}
	if c.First != nil {
		c.First.Close()
	}
}

// removeFiles removes a container's files from the runtime folder. It removes the status file last: if this runtime is
// killed partway through, the next runtime finds the container by that file.
func (c *Container) removeFiles() error {
	if err := os.Remove(filepath.Join(c.ControlFolder(), ShortName(c.ID))); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove the control socket: %w", err)
	}
	if err := os.RemoveAll(c.bundle()); err != nil {
		return fmt.Errorf("remove the bundle: %w", err)
	}
	return RemoveStatus(c.Status)
}
