package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/winjob"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// On Windows, a container is a job object. The agent starts the command in it, suspended, and a mezzo-init beside it; see
// initproto.Keep. Neither waits for the other.

// jobName returns the name of a container's job object, which is the same in all sessions.
func (l *Launcher) jobName(id string) string {
	return `Global\mezzo-` + l.config.Instance + "-" + controlName(id)
}

func (l *initRuntime) create(_ context.Context, c *container, plan *merged) (held, error) {
	if c.record.Debug && c.parent.recorded().Launcher != "" {
		return l.createExec(c, plan)
	}
	if c.spec.Terminal != nil {
		return nil, errors.New("on Windows, only tasks with an image can have a terminal: use only input, as with mezzo's -i without -t")
	}
	status, err := makeStatus(c.file)
	if err != nil {
		return nil, err
	}
	s := &jobStart{initRuntime: l, c: c, plan: plan, kept: []*os.File{status}, keep: initproto.Keep{Status: uint64(status.Fd())}}
	defer func() { closeFiles(slices.Concat(s.kept, s.given)...) }()
	start, err := l.jobPlan(c, plan)
	if err != nil {
		return nil, err
	}
	job, err := winjob.New(l.jobName(c.id))
	if err != nil {
		return nil, err
	}
	p := &jobProcess{runtime: l, c: c, job: job}
	if err := s.start(p, start); err != nil {
		job.End()
		job.Close()
		return nil, err
	}
	c.adopt(p, p.init.ID, p.init.Started())
	return heldJob{p}, nil
}

// jobPlan returns what to run, and makes the container's junctions. It refuses what Windows doesn't have.
func (l *initRuntime) jobPlan(c *container, m *merged) (*initproto.Plan, error) {
	if c.record.Debug {
		n, err := recall(c.parent)
		if err != nil {
			return nil, err
		}
		p := &initproto.Plan{Dir: n.Dir, Env: containerizer.WithVariables(n.Env.strings(), c.spec.Command.Environment)}
		p.Path, p.Args = commandLine(c.spec.Command)
		return p, nil
	}
	switch {
	case m.image != nil:
		return nil, fmt.Errorf(`run image %q: no isolator has claimed the container: add plugin "isolator" "hcs" {} to the agent's configuration`, m.image.Name)
	case len(m.Hooks) > 0 || m.Hostname != "":
		return nil, errors.New("an isolator asks for hooks or a host name, which job objects can't have")
	}
	heritage := m.heritage(&initproto.Plan{Dir: c.spec.Sandbox, Nesting: initproto.Nesting{Idle: c.spec.Idle}})
	c.mu.Lock()
	c.record.Heritage = heritage
	c.mu.Unlock()
	err := l.linkVolumes(c, m.volumes, m.parent.Sandbox)
	config, spec := l.config, c.spec
	if err == nil {
		spec.Sandbox, err = l.shortSandbox(c)
	}
	if err != nil {
		return nil, err
	}
	m.volumes, config.Agent.Executor = nil, append(systemVariables(), config.Agent.Executor...)
	p, err := m.initPlan(config, spec)
	if err != nil {
		return nil, err
	}
	if p.Rotation = config.Rotation; spec.Idle {
		p.Path, p.Args = shellLine("") // it's never resumed, and only there to be killed
	}
	p.Note, err = newNote(p, m, &spec, true)
	return p, err
}

// jobStart starts a container's processes.
type jobStart struct {
	*initRuntime
	c       *container
	plan    *merged
	keep    initproto.Keep
	desktop winjob.Desktop
	// mezzo-init inherits kept, and the command given. The agent closes its copies.
	kept, given []*os.File
	err         error // of the first pipe that couldn't be made
}

func (s *jobStart) start(p *jobProcess, start *initproto.Plan) error {
	c, r := s.c, s.c.record.Job
	if r.Nested = c.parent != nil && (c.spec.ShareCgroups || c.spec.Debug); !r.Nested {
		if err := p.limit(c.spec.Resources, c.spec.Limits); err != nil {
			return err
		}
	}
	streams := []windows.Handle{handleOf(s.null), handleOf(s.plan.stdout), handleOf(s.plan.stderr)}
	if streamsOf(&c.spec).Stdin {
		from, to := s.pipe(&s.given, &s.kept)
		streams[0], r.Input = from, uintptr(to)
	}
	// A command never gets a file. Programs of Cygwin and MSYS refuse a handle that can only append, and any other kind would overwrite
	// what checks add. A debug container already has pipes.
	if !c.record.Debug {
		s.keep.Size, s.keep.Files = start.Rotation.Size, uint64(start.Rotation.Files)
		for i, kept := range []*uint64{&s.keep.Stdout, &s.keep.Stderr} {
			from, to := s.pipe(&s.kept, &s.given)
			*kept, streams[1+i] = uint64(from), to
		}
	}
	memory, err := storeNote(start.Note)
	if s.kept = append(s.kept, memory); cmp.Or(err, s.err) != nil {
		return cmp.Or(err, s.err)
	}
	var around *container
	if r.Nested {
		around = c.parent
	}
	s.desktop = s.openDesktop(c)
	defer s.desktop.Close()
	command, err := s.startIn(around, p.job, s.desktop, start, streams)
	if err != nil {
		return err
	}
	defer command.Close()
	r.Command, r.Thread, r.Note, r.NoteSize = command.ID, uintptr(command.Thread), memory.Fd(), len(start.Note)
	c.mu.Lock()
	c.record.Job = r
	c.mu.Unlock()
	p.init, err = s.startInit(p.job, command)
	return err
}

// pipe makes a pipe, and adds its ends to two lists.
func (s *jobStart) pipe(readers, writers *[]*os.File) (from, to windows.Handle) {
	r, w, err := os.Pipe()
	*readers, *writers, s.err = append(*readers, r), append(*writers, w), cmp.Or(s.err, err)
	return handleOf(r), handleOf(w)
}

func (s *jobStart) startInit(job winjob.Job, command *winjob.Process) (*winjob.Process, error) {
	s.keep.Job, s.keep.Command = uint64(job), uint64(command.Handle)
	args := []string{"mezzo-init", initproto.KeepArg, s.c.spec.Sandbox}
	for _, n := range s.keep.Numbers() {
		args = append(args, strconv.FormatUint(*n, 10))
	}
	keeper := s.ownProgram(s.config.InitPath, args...)
	keeper.Handles = append(keeper.Handles, windows.Handle(job), command.Handle, command.Thread)
	for _, f := range s.kept {
		keeper.Handles = append(keeper.Handles, handleOf(f))
	}
	if s.desktop.Handle != 0 { // without it, the desktop could be gone when the command starts a child
		keeper.Desktop, keeper.Handles = s.desktop.Name, append(keeper.Handles, s.desktop.Handle)
	}
	p, err := keeper.Start()
	return p, os.NewSyscallError("start mezzo-init", err)
}

// openDesktop returns the desktop that all commands share. If Windows refuses that, they run on the agent's.
func (l *Launcher) openDesktop(c *container) winjob.Desktop {
	d, err := winjob.OpenDesktop("mezzo-" + l.config.Instance)
	if err != nil {
		l.complain(c, "using the desktop of services, which has room for about 100 tasks", slog.Any("error", err))
	}
	return d
}

// startIn starts a suspended command in a job of its own, which is inside that of the container around, if there is one. The command
// gets its own console, so that Ctrl-C reaches nothing else.
func (l *Launcher) startIn(around *container, own winjob.Job, on winjob.Desktop, p *initproto.Plan, streams []windows.Handle) (*winjob.Process, error) {
	jobs := []winjob.Job{own}
	for ; around != nil; around = around.parent {
		job, err := winjob.Open(l.jobName(around.id))
		if err != nil {
			return nil, err
		}
		defer job.Close()
		if jobs = slices.Insert(jobs, 0, job); !around.recorded().Job.Nested {
			break
		}
	}
	var started *winjob.Process
	path, err := lookUp(p.Path, p.Dir, p.Env)
	if err == nil {
		started, err = winjob.Command{
			Path: path, Line: isolator.CommandLine(p.Args), Dir: p.Dir, Env: p.Env, Handles: streams, Jobs: jobs,
			Flags: windows.CREATE_SUSPENDED | windows.CREATE_NO_WINDOW, Desktop: on.Name,
		}.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("execute '%.200s': %w", p.Path, err)
	}
	return started, nil
}

func (l *initRuntime) find(c *container) error {
	job, err := winjob.Open(l.jobName(c.id))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	keeper, err := winjob.Find(c.record.Pid)
	if keeper != nil && keeper.Started() == c.record.Start && !c.record.Debug {
		c.process = &jobProcess{runtime: l, c: c, job: job, init: keeper}
		return nil
	}
	if keeper != nil {
		keeper.Close()
	}
	if err == nil {
		job.End() // the agent has ended before it recorded mezzo-init, or nobody reads the output any more
	}
	job.Close()
	return err
}

// settled also resumes the command, in case the agent ended right after it recorded the release.
func (l *initRuntime) settled(_ context.Context, c *container) bool {
	s, exists := readStatus(c.file)
	p, runs := c.process.(*jobProcess)
	if runs && (s.Released || !exists) {
		_ = p.resume() // fails if it has just ended
		return true
	}
	return s.Released
}

func (l *initRuntime) exit(c *container) containerizer.Exited {
	s, _ := readStatus(c.file)
	if p, ok := c.process.(*execProcess); ok {
		s.Exited, s.WaitStatus = p.status.Known, int(p.status.Code)
	}
	if (c.wasDestroyed() || s.Killed) && (!s.Exited || s.WaitStatus == winjob.Killed) {
		return containerizer.Exited{ID: c.id, WaitStatus: killedStatus, Known: true}
	}
	return containerizer.Exited{ID: c.id, WaitStatus: s.WaitStatus << 8, Known: s.Exited}
}

func (l *initRuntime) forget(c *container) error { return l.destroyOrphan(l.ctx, c.id) }

// killOrphan leaves everything to finish, because containers can't keep each other from exiting here.
func (l *initRuntime) killOrphan(id string) (finish func(context.Context) error, err error) {
	return func(ctx context.Context) error { return l.destroyOrphan(ctx, id) }, nil
}

// destroyOrphan ends a container without a checkpoint, and removes its status file once mezzo-init has closed that.
func (l *initRuntime) destroyOrphan(ctx context.Context, id string) error {
	if job, err := winjob.Open(l.jobName(id)); err == nil {
		job.End()
		job.Close()
	}
	return tryCleanUp(ctx, func() error { return removeStatus(l.statusFile(id)) })
}

func killAll(p process, _ string, _ bool) error { return p.signal(syscall.SIGKILL) }
