//go:build unix

package initclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/plainfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// InitName is mezzo-init's argv[0].
const InitName = "mezzo-init"

// InitEnv is mezzo-init's own environment. The command doesn't inherit it. The garbage collector is off because
// mezzo-init makes hardly any garbage.
var InitEnv = []string{"GOMAXPROCS=1", "GOGC=off"}

// Launch describes a container whose first process is about to be started.
type Launch struct {
	*Container
	Request *isolator.LaunchRequest
	Plan    *initproto.Plan
	// Flags holds the clone(2) flags for new namespaces. Cgroup is the cgroup v2 folder to start the process in.
	Flags  uintptr
	Cgroup string
	// Stdout and Stderr are the files in the sandbox, and StatusFile is the open status file.
	Stdout, Stderr, StatusFile *os.File
}

// Launch starts a container's first process, which sets everything up and waits; see isolator.Launcher.
func (r *Runtime) Launch(ctx context.Context, request isolator.LaunchRequest) (pid int, err error) {
	known := request.Spec.Container
	c, err := r.Find(known.ID)
	if err != nil {
		if c, err = r.create(ctx, &request); err != nil {
			return 0, Final(err)
		}
		r.add(c)
	}
	if !request.Overlap {
		err = c.awaitReady(ctx)
	}
	return c.Pid, Final(err)
}

func (r *Runtime) create(ctx context.Context, request *isolator.LaunchRequest) (c *Container, err error) {
	s := &request.Spec
	l := &Launch{Container: r.newContainer(s.Container.Instance, s.Container.ID), Request: request}
	l.Heritage = Heritage{Sandbox: s.Sandbox, Inside: request.Confinement.SandboxAt, Idle: s.Idle, Traces: request.Confinement.Traces}
	if s.Container.Parent != "" {
		if l.Parent, err = r.Find(s.Container.Parent); err != nil {
			return nil, err
		}
		l.charged = s.ShareCgroups
	}
	defer func() {
		if closeFiles(l.Stdout, l.Stderr, l.StatusFile); err != nil {
			l.close()
		}
	}()
	if l.StatusFile, err = MakeStatus(l.Status); errors.Is(err, os.ErrExist) { // an earlier runtime died during this launch
		if err = r.removeOrphan(ctx, s.Container); err == nil {
			l.StatusFile, err = MakeStatus(l.Status)
		}
	}
	if err != nil {
		return nil, err
	}
	if err = l.makePlan(); err == nil {
		err = l.start(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, l.removeFiles())
	}
	return l.Container, nil
}

func (l *Launch) start(ctx context.Context) (err error) {
	r := l.runtime
	for name, f := range map[string]**os.File{"stdout": &l.Stdout, "stderr": &l.Stderr} {
		if *f, err = plainfile.OpenOwn(filepath.Join(l.Heritage.Sandbox, name), os.O_WRONLY|os.O_APPEND); err != nil {
			return fmt.Errorf("open the container's output: %w", err)
		}
	}
	if l.Guest {
		l.First, l.socket, err = r.System.StartGuest(ctx, l)
		return err
	}
	if l.charged && l.Cgroup != "" {
		// Starting a process in a cgroup that tasks have exhausted can stall the whole runtime, so let mezzo-init join the cgroup later.
		l.Plan.JoinFiles, l.Cgroup = append(l.Plan.JoinFiles, l.Cgroup+"/cgroup.procs"), ""
	}
	message := initproto.AppendPlan(nil, l.Plan)
	if err := l.spawn([]*os.File{nil, l.Stdout, l.Stderr, nil, l.StatusFile, r.hold(l.Request.Hold)}, l.Flags, l.Cgroup); err != nil {
		return err
	}
	if len(message) > maxUnchargedPlan {
		chargeMemory(l.Pid, l.Plan.JoinFiles)
	}
	defer l.interrupt(ctx)()
	_, _ = l.socket.Write(message) // if this fails, mezzo-init has ended, and awaitReady returns the reason
	return nil
}

// hold returns a connection to the agent's socket at path, or nil. All containers share it. The connection carries an unread file
// descriptor that keeps the agent's ports bound. So while any container has it open, tasks can't take those ports if the agent is down.
func (r *Runtime) hold(path string) *os.File {
	r.mu.Lock()
	defer r.mu.Unlock()
	if path != "" && r.held[path] == nil {
		var err error
		if r.held[path], err = proc.Connect(path); err != nil {
			r.Log.Warn("a task could take the agent's ports while it's down", "error", err)
		}
	}
	return r.held[path]
}

// spawn starts the container's mezzo-init with these files, plus the start and control sockets. A nil file means the null device.
func (c *Container) spawn(files []*os.File, flags uintptr, cgroup string) error {
	r := c.runtime
	control, err := c.listen()
	if err != nil {
		return fmt.Errorf("make the control socket: %w", err)
	}
	null, err := r.OpenNull()
	defer closeFiles(control, null)
	if err != nil {
		return err
	}
	ours, theirs, err := proc.SocketPair()
	if err != nil {
		return err
	}
	defer closeFiles(theirs)
	files[initproto.SocketFD] = theirs
	var fds []uintptr
	for _, f := range append(files, control) {
		fds = append(fds, cmp.Or(f, null).Fd())
	}
	var p *proc.Process
	calmInit(func() { p, err = proc.Fork(r.InitPath, []string{InitName, c.name}, InitEnv, fds, flags, cgroup) })
	if err != nil {
		return errors.Join(fmt.Errorf("start mezzo-init: %w", err), ours.Close())
	}
	c.Pid, c.Start, c.Control, c.socket, c.First = p.PID, p.Start, true, ours, &initProcess{Process: p, c: c}
	return nil
}

// OpenNull opens a fresh descriptor for the null device, so that commands don't share file locks and flags.
func (r *Runtime) OpenNull() (*os.File, error) {
	return proc.OpenUnpolled(proc.PathOf(r.null), os.O_RDWR, 0)
}

// maxUnchargedPlan is the largest plan that mezzo-init may read before it joins its memory cgroup. isolator-cgroups
// expects mezzo-init to allocate at most 2 MB before then, and a plan permanently takes about twice its size in memory.
const maxUnchargedPlan = 256 << 10

// chargeMemory moves a mezzo-init into its memory cgroup before it reads a large plan. The move takes milliseconds, so
// it's skipped for small plans: mezzo-init joins the cgroup by itself after reading the plan.
func chargeMemory(pid int, joinFiles []string) {
	for _, file := range joinFiles {
		folder, name := filepath.Split(file)
		if _, err := os.Stat(folder + "memory.limit_in_bytes"); err == nil || name == "cgroup.procs" {
			_ = os.WriteFile(file, []byte(strconv.Itoa(pid)), 0) // if this fails, mezzo-init can't join either, and says why
		}
	}
}

// interrupt makes reads and writes on the start socket fail when ctx ends, unless stop is called first.
func (c *Container) interrupt(ctx context.Context) (stop func() bool) {
	socket := c.socket
	return context.AfterFunc(ctx, func() { _ = socket.SetDeadline(time.Unix(1, 0)) })
}

// awaitReady waits until mezzo-init has set up the container. If the setup fails, awaitReady returns the reason.
func (c *Container) awaitReady(ctx context.Context) error {
	if c.ready || c.socket == nil {
		return nil
	}
	defer c.interrupt(ctx)()
	if err := AwaitReady(c.socket); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	closeFiles(c.kept...)
	c.ready, c.kept = true, nil
	return nil
}

// AwaitReady reads mezzo-init's answer to the plan from a start socket.
func AwaitReady(socket io.Reader) error {
	var b [1]byte
	_, _ = io.ReadFull(socket, b[:])
	switch b[0] {
	case initproto.ReplyReady:
		return nil
	case initproto.ReplyError:
		const longest = 64 << 10
		text, _ := io.ReadAll(io.LimitReader(socket, longest))
		return fmt.Errorf("set up the container: %s", text)
	}
	return errors.New("set up the container: mezzo-init ended before it was ready")
}

// errInterrupted means that a container's mezzo-init has lost its start socket.
var errInterrupted = errors.New("the container runtime was restarted during the launch")

// Start releases a container's command; see isolator.Launcher.
func (r *Runtime) Start(ctx context.Context, request isolator.StartRequest) error {
	c, err := r.Find(request.Container.ID)
	switch {
	case err != nil:
		return sdk.Errorf(sdk.NotFound, "%w", errInterrupted)
	case c.started:
		return nil
	case c.socket == nil:
		ctx, stop := context.WithTimeout(ctx, settlePatience)
		defer stop()
		if !c.settle(ctx) {
			return Final(errInterrupted)
		}
		return nil
	}
	if err := c.release(ctx); err != nil {
		return Final(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	closeFiles(c.socket)
	c.socket, c.started = nil, true
	return nil
}

// release waits until mezzo-init is ready, tells it to start the command, and waits for the start. Once initproto.Go
// has been sent, release never returns an error, because the command may be running even if no reply comes.
func (c *Container) release(ctx context.Context) (err error) {
	if system := c.runtime.System; system != nil && c.charged {
		err = system.Charge(c)
	}
	if err := cmp.Or(c.awaitReady(ctx), err, ctx.Err()); err != nil {
		return err
	}
	if _, err := c.socket.Write([]byte{initproto.Go}); err != nil {
		return fmt.Errorf("release the command: %w", err)
	}
	// A guest has no mezzo-init of its own, and its command may be starved of CPU. So write the status here instead of waiting for a reply.
	if !c.Guest || AppendStatus(c.Status, initproto.Released) != nil {
		defer c.interrupt(ctx)()
		_, _ = c.socket.Read(make([]byte, 1)) // wait for ReplySpawned; if mezzo-init was killed, Wait reports that later
	}
	return nil
}
