package jobs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/container/netcheck"
	"github.com/mezzo-cluster/mezzo/internal/image"
	"github.com/mezzo-cluster/mezzo/internal/sys/winjob"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Config is the plugin's configuration. When an agent loads the plugin automatically, the agent sets both fields.
type Config struct {
	InitPath   string `config:"init_path" doc:"The path of mezzo-init.exe. By default, it's next to the plugin."`
	RuntimeDir string `config:"runtime_dir" doc:"The folder for status files. By default, that's the plugin's data folder."`
}

// Abilities lists what a Runtime can do.
var Abilities = []isolator.Ability{
	isolator.CanInput, isolator.CanEnter, isolator.CanCheckCommands, isolator.CanCheckNetworks, isolator.CanTellState, isolator.CanNest,
	isolator.CanKeepSecrets, isolator.CanMountVolumes, isolator.CanRotate, isolator.CanLimit, isolator.CanStoreImages,
}

// Runtime is a launcher. Its methods are safe for concurrent use. Call Recover first.
type Runtime struct {
	*image.Service
	folder, initPath string
	log              *slog.Logger
	null             *os.File
	checks           netcheck.Budget
	noDesktop        sync.Once

	mu         sync.Mutex
	containers map[string]*container // also has the exec sessions that Enter starts
}

// record is the data in a container's handle. Its field names match the checkpoints of older agents, which started
// containers themselves, so such a checkpoint is also a valid handle.
type record struct {
	Pid   int    `json:"pid,omitempty"` // mezzo-init's process ID
	Start uint64 `json:"start,omitempty"`
	Job   struct {
		// Command is the id of the command's process.
		Command int `json:"command,omitempty"`
		// Thread is the command's first thread, and Input is the pipe to the command's input. Note is shared memory
		// that holds an initclient.Note of NoteSize bytes. All three are handles in the mezzo-init process.
		Thread   uintptr `json:"thread,omitempty"`
		Input    uintptr `json:"input,omitempty"`
		Note     uintptr `json:"note,omitempty"`
		NoteSize int     `json:"note_size,omitempty"`
		// Nested is set if the job is inside the parent container's job, and so shares the parent's limits.
		Nested bool `json:"nested,omitempty"`
	} `json:"job"`
	Heritage struct {
		Sandbox string `json:"sandbox,omitempty"`
		Idle    bool   `json:"idle,omitempty"`
	} `json:"heritage"`
}

// container is a job object and its mezzo-init process. The type is also used for sessions and checks, which have no mezzo-init.
type container struct {
	record
	instance, id string
	status       string // the path of the status file
	parent       *container
	job          winjob.Job
	init         *winjob.Process // nil if the container ended before this runtime started
	killed       atomic.Bool
	// interrupting is set while a Ctrl-C is being sent. Each Ctrl-C starts a process, so clients must not be able to send many at once.
	interrupting atomic.Bool
	input        sync.Mutex // keeps borrowInput from using a handle that another call is closing
}

// New returns a runtime whose status files are in RuntimeDir/INSTANCE.
func New(_ context.Context, host sdk.Host, c Config) (*Runtime, error) {
	winjob.PassOnInterrupts()
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	return &Runtime{
		folder: cmp.Or(c.RuntimeDir, host.DataDir), initPath: cmp.Or(c.InitPath, filepath.Join(filepath.Dir(self), "mezzo-init.exe")),
		log: host.Logger, null: null, containers: map[string]*container{}, Service: image.NewService("", image.Run, host.Logger),
	}, err
}

// Prepare tells the agent that this plugin launches containers without an image. It isn't called if the plugin was loaded automatically.
func (*Runtime) Prepare(_ context.Context, s isolator.Spec) (isolator.Plan, error) {
	return isolator.Plan{Claim: s.Image == nil, Passive: true}, nil
}

func (r *Runtime) newContainer(known isolator.Container) *container {
	return &container{instance: known.Instance, id: known.ID, status: filepath.Join(r.folder, known.Instance, known.ID)}
}

// jobName returns the name of the container's job object, which is the same in all Windows sessions.
func (c *container) jobName() string {
	return `Global\mezzo-` + c.instance + "-" + initclient.ShortName(c.id)
}

func (c *container) close() {
	if c.init != nil {
		c.job.Close()
		c.init.Close()
	}
}

func (r *Runtime) find(id string) (*container, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.containers[id]; c != nil {
		return c, nil
	}
	return nil, sdk.Errorf(sdk.NotFound, "container %q isn't running", id)
}

// running is like find, but returns an error if the container ended before this runtime started.
func (r *Runtime) running(id string) (*container, error) {
	c, err := r.find(id)
	if err == nil && c.job == 0 {
		return nil, sdk.Errorf(sdk.NotFound, "container %q has ended", id)
	}
	return c, err
}

func (r *Runtime) set(id string, c *container) (before *container) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if before, r.containers[id] = r.containers[id], c; c == nil {
		delete(r.containers, id)
	}
	return before
}

// Recover finds the containers of an earlier runtime by their handles; see isolator.Cleaner.
func (r *Runtime) Recover(_ context.Context, request isolator.RecoverRequest) ([]isolator.Container, error) {
	for _, known := range request.Containers {
		if _, err := r.find(known.ID); err == nil || len(known.Handle.Data) == 0 {
			continue
		}
		c := r.newContainer(known)
		if err := c.restore(known.Handle.Data); err != nil {
			return nil, fmt.Errorf("recover container %q: %w", c.id, err)
		}
		r.set(c.id, c)
	}
	for _, known := range request.Containers {
		if c, err := r.find(known.ID); err == nil {
			c.parent, _ = r.find(known.Parent)
		}
	}
	return initclient.Orphans(filepath.Join(r.folder, request.Instance), request)
}

func (c *container) restore(handle []byte) error {
	if err := json.Unmarshal(handle, &c.record); err != nil {
		return err
	}
	job, err := winjob.Open(c.jobName())
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	keeper, err := winjob.Find(c.Pid)
	if keeper != nil && keeper.Started() == c.Start {
		c.job, c.init = job, keeper
		return nil
	}
	if keeper != nil {
		keeper.Close()
	}
	if err == nil {
		job.End() // mezzo-init is gone, so nothing reads the job's output anymore
	}
	job.Close()
	return err
}

// HandleOf returns what the next runtime needs to find a container; see isolator.Stater.
func (r *Runtime) HandleOf(id string) isolator.Handle {
	c, err := r.find(id)
	if err != nil {
		return isolator.Handle{}
	}
	data, _ := json.Marshal(c.record) // numbers and strings always marshal
	return isolator.Handle{HandleVersion: 1, Data: data}
}

// State reports each container's launch progress; see isolator.Stater. If Start has recorded that a command was
// released, State also resumes the command, because the previous runtime may have died before resuming it.
func (r *Runtime) State(_ context.Context, request isolator.StateRequest) ([]isolator.State, error) {
	states := make([]isolator.State, len(request.Containers))
	for i, known := range request.Containers {
		c, err := r.find(known.ID)
		if err != nil {
			continue
		}
		s, exists := initclient.ReadStatus(c.status)
		switch {
		case c.init == nil && s.Released:
			states[i] = isolator.State{Started: true, Exit: new(c.exit())}
		case c.init != nil && (s.Released || !exists):
			states[i].Started = true
			if _ = c.resume(); s.Killed { // resume fails if the command has just ended
				_ = c.job.Kill()
			}
		}
	}
	return states, nil
}

// Start lets a container's suspended command run. It records that first, so that a restarted plugin knows that the command may have run.
func (r *Runtime) Start(_ context.Context, request isolator.StartRequest) error {
	c, err := r.find(request.Container.ID)
	if err != nil {
		return err
	}
	if s, _ := initclient.ReadStatus(c.status); s.Released { // an earlier call released the command, but its answer was lost
		if c.init != nil {
			_ = c.resume() // it fails if the command has just ended
		}
		return nil
	}
	if c.init == nil {
		return sdk.Errorf(sdk.NotFound, "container %q has ended", c.id)
	}
	if err := initclient.AppendStatus(c.status, initproto.Released); err != nil {
		return final(fmt.Errorf("release the command: %w", err))
	}
	return final(c.resume())
}

// resume lets the command run. It does nothing if the command is already running.
func (c *container) resume() error {
	if c.Heritage.Idle {
		return nil
	}
	thread, err := c.init.Borrow(windows.Handle(c.Job.Thread))
	if err == nil {
		defer windows.CloseHandle(thread)
		_, err = windows.ResumeThread(thread)
	}
	return os.NewSyscallError("release the command", err)
}

// Wait returns how a container has ended; see isolator.Launcher.
func (r *Runtime) Wait(ctx context.Context, request isolator.WaitRequest) (isolator.ExitStatus, error) {
	c, err := r.find(request.Container.ID)
	if err == nil && c.init != nil {
		if _, err = c.init.Wait(ctx); err == nil {
			c.job.End() // mezzo-init may have been killed before it could end the job
		}
	}
	if err != nil {
		return isolator.ExitStatus{}, err
	}
	return c.exit(), nil
}

func (c *container) exit() isolator.ExitStatus {
	s, _ := initclient.ReadStatus(c.status)
	if s.Killed {
		c.killed.Store(true)
	}
	if s.Killed && !s.Exited {
		return c.exitOf(winjob.Killed)
	} else if !s.Exited {
		return isolator.ExitStatus{}
	}
	return c.exitOf(uint32(s.WaitStatus))
}

func (c *container) exitOf(code uint32) isolator.ExitStatus {
	if code == winjob.Killed && c.killed.Load() {
		return isolator.ExitOf(int(syscall.SIGKILL))
	}
	return isolator.ExitStatus{Code: code, Known: true}
}

// Signal sends Ctrl-C for SIGINT and SIGTERM, and kills the job for SIGKILL. Windows has no other signals.
func (r *Runtime) Signal(_ context.Context, request isolator.SignalRequest) error {
	c, err := r.running(cmp.Or(request.Exec, request.Container.ID))
	switch s := syscall.Signal(request.Signal); {
	case err != nil:
		return err
	case s == syscall.SIGKILL:
		c.killed.Store(true)
		_ = initclient.AppendStatus(c.status, initproto.Killed) // ignore errors, because an exec session has no status file
		return c.job.Kill()
	case c.Heritage.Idle:
		return c.job.Kill()
	case s != syscall.SIGTERM && s != syscall.SIGINT:
		return sdk.Errorf(sdk.FailedPrecondition, "Windows has no signal %d: use SIGINT, SIGTERM or SIGKILL", s)
	case c.interrupting.Swap(true):
		return nil
	}
	// Another process sends the Ctrl-C, because the sender has to join the command's console.
	sender, err := r.ownProgram(initproto.InterruptArg, strconv.Itoa(c.Job.Command)).Start()
	if err != nil {
		c.interrupting.Store(false)
		return err
	}
	go func() {
		defer c.interrupting.Store(false)
		defer sender.Close()
		_, _ = sender.Wait(context.Background()) // without a console, this fails, and the command is killed after its grace period
	}()
	return nil
}

// Cleanup ends a container and removes its status file. If mezzo-init still has the file open, Cleanup retries the removal.
func (r *Runtime) Cleanup(ctx context.Context, request isolator.CleanupRequest) error {
	c := cmp.Or(r.set(request.Container.ID, nil), r.newContainer(request.Container))
	if job, err := winjob.Open(c.jobName()); err == nil {
		job.End()
		job.Close()
	}
	ctx, stop := context.WithTimeout(ctx, 30*time.Second)
	defer stop()
	if c.init != nil {
		_, _ = c.init.Wait(ctx)
		c.close()
	}
	for {
		err := initclient.RemoveStatus(c.status)
		if !errors.Is(err, windows.ERROR_SHARING_VIOLATION) || backoff.Sleep(ctx, 10*time.Millisecond) != nil {
			return final(err)
		}
	}
}

// Update changes a container's limits.
func (r *Runtime) Update(_ context.Context, request isolator.UpdateRequest) error {
	c, err := r.running(request.Container.ID)
	if err != nil {
		return nil //nolint:nilerr // the container has ended, so there's nothing to update
	}
	return final(c.limit(request.Resources, request.Limits))
}

func (c *container) limit(r resource.Resources, limits map[string]resource.Limit) error {
	if c.Job.Nested {
		return nil
	}
	return errors.Join(c.job.LimitCPUs(isolator.Ceiling("cpus", r, limits)), c.job.LimitMemory(uint64(isolator.Ceiling("mem", r, limits)*(1<<20))))
}

// Usage returns the resource usage of containers.
func (r *Runtime) Usage(_ context.Context, request isolator.UsageRequest) (map[string]isolator.Usage, error) {
	all := map[string]isolator.Usage{}
	for _, known := range request.Containers {
		if c, err := r.running(known.ID); err == nil {
			if u, err := c.usage(); err == nil { // on error, the container has just ended
				all[c.id] = u
			}
		}
	}
	return all, nil
}

func (c *container) usage() (isolator.Usage, error) {
	u, err := c.job.Usage()
	out := isolator.Usage{
		Processes: &u.Processes, CPUsUserTimeSecs: new(u.User.Seconds()), CPUsSystemTimeSecs: new(u.System.Seconds()),
		MemTotalBytes: &u.WorkingSets, MemRSSBytes: &u.WorkingSets,
	}
	if u.CPULimit > 0 {
		out.CPUsLimit = &u.CPULimit
	}
	if u.MemoryLimit > 0 {
		out.MemLimitBytes = &u.MemoryLimit
	}
	return out, err
}
