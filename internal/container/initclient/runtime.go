//go:build unix

package initclient

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/container/netcheck"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Config configures a Runtime.
type Config struct {
	// Folder is an absolute path, preferably on a tmpfs. The status files are in Folder/INSTANCE.
	Folder string
	// InitPath is the path of mezzo-init. The runtime keeps using that program, even after an upgrade has replaced the file.
	InitPath string
	// System is nil if the runtime runs containers as plain processes.
	System System
	Log    *slog.Logger
}

// System provides the Linux features, such as namespaces and mounts, that a Runtime adds to plain processes.
type System interface {
	// Store puts a program where no container can change it, and returns a file descriptor for the copy.
	Store(program []byte) (int, error)
	// Null opens a null device that no container can change.
	Null() (int, error)
	// Complete adds namespaces and mounts to a launch's plan, and decides whether the container is a guest (see StartGuest).
	Complete(l *Launch) error
	// StartGuest starts a guest: a nested container with no mezzo-init of its own. It returns the process and our end of the start socket.
	StartGuest(ctx context.Context, l *Launch) (Process, *os.File, error)
	// FindGuest returns the process of a guest that an earlier runtime started, or nil if the process has ended.
	FindGuest(c *Container) (Process, error)
	// Join adds the namespaces of a session's parent to the session's plan.
	Join(session *Container, p *initproto.Plan) error
	// Charge prepares a container's first process to share its parent's memory cgroup.
	Charge(c *Container) error
	// Sweep keeps killing a container's remaining processes in the background, until the container's first process has ended.
	Sweep(c *Container, first *proc.Process)
	// MoveSocket replaces a newly created socket with one in the container's network namespace. c is nil for other launchers' containers.
	MoveSocket(socket syscall.RawConn, c *Container, at isolator.NetworkProcess) error
}

// Abilities lists what a Runtime without a System can do.
var Abilities = []isolator.Ability{
	isolator.CanInput, isolator.CanEnter, isolator.CanCheckCommands, isolator.CanCheckNetworks, isolator.CanTellState, isolator.CanNest,
	isolator.CanGiveGrace, isolator.CanKeepSecrets, isolator.CanRotate, isolator.CanHold,
}

// Runtime is a launcher. Its methods are safe for concurrent use. Call Recover first.
type Runtime struct {
	Config
	// Program is the open copy of mezzo-init that InitPath refers to, or nil if no copy was made.
	Program *os.File

	boot    string
	null    *os.File
	checks  netcheck.Budget
	blocked turn.Lines      // limits the concurrent calls per key; see Look
	ctx     context.Context //nolint:containedctx // Close cancels this context
	cancel  context.CancelFunc

	mu         sync.Mutex
	containers map[string]*Container // includes sessions
	held       map[string]*os.File   // the connections for LaunchRequest.Hold, by path
}

// New returns a runtime.
func New(c Config) (r *Runtime, err error) {
	r = &Runtime{Config: c, containers: map[string]*Container{}, held: map[string]*os.File{}}
	if r.boot, err = proc.BootID(); err != nil {
		return nil, err
	}
	if r.InitPath, r.Program, err = seal(c.InitPath, c.System); err != nil {
		return nil, fmt.Errorf("load %s: %w", c.InitPath, err)
	}
	if c.System != nil {
		if fd, err := c.System.Null(); err == nil {
			r.null = os.NewFile(uintptr(fd), os.DevNull)
		}
	}
	if r.null == nil {
		r.null, err = os.OpenFile(os.DevNull, os.O_RDWR, 0)
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r, err
}

// Close frees the runtime's resources. Containers keep running, unless their commands haven't started.
func (r *Runtime) Close() error {
	r.cancel()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.containers {
		c.close()
	}
	closeFiles(slices.Collect(maps.Values(r.held))...)
	closeFiles(r.Program, r.null)
	return nil
}

// closeFiles closes files and ignores errors, so don't use it for files that were written to. Files may be nil.
func closeFiles(all ...*os.File) {
	for _, f := range all {
		_ = f.Close()
	}
}

// Recover finds the containers of an earlier runtime by their handles; see isolator.Cleaner.
func (r *Runtime) Recover(_ context.Context, request isolator.RecoverRequest) ([]isolator.Container, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, known := range request.Containers {
		if len(known.Handle.Data) == 0 || r.containers[known.ID] != nil {
			continue
		}
		c := r.newContainer(known.Instance, known.ID)
		if err := c.restore(known.Handle); err != nil {
			return nil, sdk.Errorf(sdk.FailedPrecondition, "recover container %q: %w", c.ID, err)
		}
		r.containers[c.ID] = c
	}
	for _, known := range request.Containers {
		if c := r.containers[known.ID]; c != nil && c.Parent == nil {
			c.Parent = r.containers[known.Parent]
		}
	}
	return Orphans(filepath.Join(r.Folder, request.Instance), request)
}

// Find returns a container or a session, or sdk.NotFound.
func (r *Runtime) Find(id string) (*Container, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.containers[id]; c != nil {
		return c, nil
	}
	return nil, sdk.Errorf(sdk.NotFound, "container %q isn't running", id)
}

func (r *Runtime) add(c *Container) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.containers[c.ID] = c
}

// Look calls f, which may block on a file system that a container controls. Look returns when ctx ends, even if f is still blocked.
// Each blocked call takes a thread, and Go aborts a program with too many threads, so only a few calls per key run at once.
func (r *Runtime) Look(ctx context.Context, key string, f func() error) error {
	return r.blocked.Await(ctx, key, looksAtOnce, f)
}

const looksAtOnce = 4

// Children returns the containers and sessions whose parent is c.
func (r *Runtime) Children(c *Container) (all []*Container) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, other := range r.containers {
		if other.Parent == c {
			all = append(all, other)
		}
	}
	return all
}

// HandleOf returns what the next runtime needs to find a container; see isolator.Stater.
func (r *Runtime) HandleOf(id string) isolator.Handle {
	c, err := r.Find(id)
	if err != nil {
		return isolator.Handle{}
	}
	data, _ := json.Marshal(c.Record) // can't fail: only numbers and strings
	return isolator.Handle{HandleVersion: handleVersion, Data: data}
}

// settlePatience is how long half-launched containers get to notice that their runtime is gone, before they're killed. All
// containers share one short deadline, because waiting delays the agent's startup, and a task could make its own setup take minutes.
const settlePatience = 500 * time.Millisecond

// State reports how far each container's launch has progressed; see isolator.Stater.
func (r *Runtime) State(ctx context.Context, request isolator.StateRequest) ([]isolator.State, error) {
	ctx, stop := context.WithTimeout(ctx, settlePatience)
	defer stop()
	states := make([]isolator.State, len(request.Containers))
	for i, known := range request.Containers {
		c, err := r.Find(known.ID)
		if err != nil {
			continue
		}
		if states[i].Started = c.settle(ctx); states[i].Started && c.First == nil {
			states[i].Exit = new(c.exit())
		} else if s, _ := ReadStatus(c.Status); s.Killed { // an older agent marked the container as killed, but died before killing it
			c.Kill()
		}
	}
	return states, nil
}

// Wait waits for a container to end, and returns its exit status; see isolator.Launcher.
func (r *Runtime) Wait(ctx context.Context, request isolator.WaitRequest) (isolator.ExitStatus, error) {
	c, err := r.Find(request.Container.ID)
	if err == nil {
		err = c.await(ctx)
	}
	if err != nil {
		return isolator.ExitStatus{}, err
	}
	return c.exit(), nil
}

// Signal sends a signal, starts a grace period, or kills a container; see isolator.Launcher.
func (r *Runtime) Signal(ctx context.Context, request isolator.SignalRequest) error {
	c, err := r.Find(cmp.Or(request.Exec, request.Container.ID))
	switch signal := syscall.Signal(request.Signal); {
	case err != nil:
		return err
	case c.First == nil:
		return sdk.Errorf(sdk.NotFound, "container %q has ended", c.ID)
	case request.Grace:
		return Final(c.First.Stop(ctx, initproto.Stopping{Signal: uint32(signal), Told: request.Told})) //nolint:gosec // signals are small
	case signal != syscall.SIGKILL:
		return Final(c.First.Signal(ctx, signal))
	}
	// Kill may set a timer that forces the exit, so wait for that timer. If the runtime exits before then, the agent calls Signal again.
	c.Kill()
	ctx, stop := context.WithTimeout(ctx, Patience+flushPatience)
	defer stop()
	_ = c.await(ctx)
	return nil
}

// Cleanup kills what is left of a container, and removes its files; see isolator.Cleaner.
func (r *Runtime) Cleanup(ctx context.Context, request isolator.CleanupRequest) error {
	c, err := r.Find(request.Container.ID)
	if err != nil {
		return Final(r.removeOrphan(ctx, request.Container))
	}
	return Final(r.remove(ctx, c))
}

// remove kills a container and forgets it. A mezzo-init that is blocked on a dead file system may not exit until the file
// system answers. If the command hasn't started yet, it never will, so in that case remove stops waiting after Patience.
func (r *Runtime) remove(ctx context.Context, c *Container) error {
	if c.First != nil && !c.gone.Load() {
		c.Kill()
		limit := Patience
		if s, _ := ReadStatus(c.Status); s.Released {
			limit = KillPatience
		}
		patient, stop := context.WithTimeout(ctx, limit)
		defer stop()
		if err := c.await(patient); err != nil && (limit == KillPatience || ctx.Err() != nil) {
			return errors.New("its first process was killed, but hasn't ended")
		} else if err != nil {
			r.Log.Warn("mezzo-init was killed, but hasn't ended; it may be waiting for a file system", "container", c.ID)
		}
	}
	r.mu.Lock()
	delete(r.containers, c.ID)
	r.mu.Unlock()
	if c.First == nil || c.gone.Load() {
		c.close()
	} else {
		go func() { <-c.ended(); c.close() }()
	}
	return c.removeFiles()
}

// removeOrphan ends a container that has a status file but no handle. A session ends by itself when its
// runtime exits, so only its files are removed; see Runtime.visit.
func (r *Runtime) removeOrphan(ctx context.Context, known isolator.Container) error {
	c := r.newContainer(known.Instance, known.ID)
	if _, exists := ReadStatus(c.Status); !exists {
		return nil
	}
	found, err := proc.FindNamed(InitName, c.name)
	if err != nil {
		return fmt.Errorf("look for processes of container %q: %w", c.ID, err)
	}
	for _, p := range found {
		one := r.newContainer(known.Instance, known.ID)
		one.First = &initProcess{Process: p, c: one}
		err = errors.Join(err, r.remove(ctx, one))
	}
	return cmp.Or(err, c.removeFiles())
}

// Final gives an error the code FailedPrecondition, so that the agent reports the error. Final also shortens the message, which
// may quote long input from the task. An error that already has a code is returned unchanged.
func Final(err error) error {
	const longest = 4 << 10
	if err != nil && sdk.CodeOf(err) == sdk.Unknown {
		return &sdk.Error{Code: sdk.FailedPrecondition, Err: errors.New(display.Ends(err.Error(), longest))}
	}
	return err
}
