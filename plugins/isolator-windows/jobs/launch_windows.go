package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/winjob"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Launch starts a container's command, suspended; see isolator.Launcher.
func (r *Runtime) Launch(ctx context.Context, request isolator.LaunchRequest) (pid int, err error) {
	defer func() { err = final(err) }()
	if err := checkRequest(&request); err != nil {
		return 0, err
	}
	s := &start{Runtime: r, c: r.newContainer(request.Spec.Container), request: &request}
	c := s.c
	c.Heritage.Sandbox, c.Heritage.Idle = request.Spec.Sandbox, request.Spec.Idle
	if parent := request.Spec.Container.Parent; parent != "" {
		if c.parent, err = r.find(parent); err != nil {
			return 0, err
		}
		c.Job.Nested = request.Spec.ShareCgroups
	}
	status, err := initclient.MakeStatus(c.status)
	if errors.Is(err, os.ErrExist) { // the agent is retrying a Launch whose response was lost, so clean up and start over
		if err = r.Cleanup(ctx, isolator.CleanupRequest{Container: request.Spec.Container}); err == nil {
			status, err = initclient.MakeStatus(c.status)
		}
	}
	if err != nil {
		return 0, err
	}
	s.kept, s.keep.Status = []*os.File{status}, uint64(status.Fd())
	defer func() { closeFiles(slices.Concat(s.kept, s.given)...) }()
	if c.job, err = winjob.New(c.jobName()); err != nil {
		return 0, err
	}
	if err := cmp.Or(c.limit(request.Spec.Resources, request.Spec.Limits), s.start()); err != nil {
		c.job.End()
		c.job.Close()
		if c.init != nil {
			c.init.Close()
		}
		return 0, err
	}
	c.Pid, c.Start = c.init.ID, c.init.Started()
	r.set(c.id, c)
	return c.Pid, nil
}

func checkRequest(r *isolator.LaunchRequest) error {
	switch p := &r.Plan; {
	case r.Spec.Terminal != nil:
		return errNoTerminal
	case len(p.Hooks) > 0 || p.Hostname != "":
		return errors.New("an isolator asks for hooks or a host name, which job objects can't have")
	case len(p.Rlimits) > 0:
		return fmt.Errorf("this system doesn't support the limit %q", p.Rlimits[0].Type)
	case len(p.RootFS)+len(p.Devices) > 0:
		return errors.New("root filesystems and devices need Linux")
	case len(p.Mounts)+len(r.Volumes)+len(p.Namespaces) > 0:
		return errors.New("mounts and namespaces need Linux")
	}
	return nil
}

var errNoTerminal = errors.New("on Windows, only tasks with an image can have a terminal: use only input, as with mezzo's -i without -t")

type start struct {
	*Runtime
	c       *container
	request *isolator.LaunchRequest
	keep    initproto.Keep
	desktop winjob.Desktop
	// mezzo-init inherits the files in s.kept, and the command inherits those in s.given. The runtime closes its own copies.
	kept, given []*os.File
	err         error // the first error from creating a pipe
}

func (s *start) start() error {
	c, r := s.c, s.request
	streams := []windows.Handle{handleOf(s.null), 0, 0}
	if r.Spec.Input {
		from, to := s.pipe(&s.given, &s.kept)
		streams[0], c.Job.Input = from, uintptr(to)
	}
	// The command always writes its output to pipes, never directly to files. Cygwin and MSYS programs refuse an
	// append-only file handle, and with an ordinary handle, the command would overwrite the output of checks.
	s.keep.Size, s.keep.Files = r.Rotation.Size, uint64(r.Rotation.Files)
	for i, kept := range []*uint64{&s.keep.Stdout, &s.keep.Stderr} {
		from, to := s.pipe(&s.kept, &s.given)
		*kept, streams[1+i] = uint64(from), to
	}
	command := *r.Command
	if r.Spec.Idle {
		command.Path, command.Args = "cmd", isolator.Shell("") // a placeholder that stays suspended until it's killed
	}
	note, err := initclient.Note{Dir: r.Confinement.Cwd}.Encode(command.Env, r.Checks)
	if err != nil {
		return err
	}
	memory, err := storeNote(note)
	if s.kept = append(s.kept, memory); cmp.Or(err, s.err) != nil {
		return cmp.Or(err, s.err)
	}
	s.desktop = s.openDesktop(c)
	defer s.desktop.Close()
	started, err := c.startCommand(s.desktop, command, r.Confinement.Cwd, streams)
	if err != nil {
		return err
	}
	defer started.Close()
	c.Job.Command, c.Job.Thread, c.Job.Note, c.Job.NoteSize = started.ID, uintptr(started.Thread), memory.Fd(), len(note)
	c.init, err = s.startInit(c.job, started)
	return err
}

func (s *start) pipe(readers, writers *[]*os.File) (from, to windows.Handle) {
	r, w, err := os.Pipe()
	*readers, *writers, s.err = append(*readers, r), append(*writers, w), cmp.Or(s.err, err)
	return handleOf(r), handleOf(w)
}

func (s *start) startInit(job winjob.Job, command *winjob.Process) (*winjob.Process, error) {
	s.keep.Job, s.keep.Command = uint64(job), uint64(command.Handle)
	args := []string{initproto.KeepArg, s.c.Heritage.Sandbox}
	for _, n := range s.keep.Numbers() {
		args = append(args, strconv.FormatUint(*n, 10))
	}
	keeper := s.ownProgram(args...)
	keeper.Handles = append(keeper.Handles, windows.Handle(job), command.Handle, command.Thread)
	for _, f := range s.kept {
		keeper.Handles = append(keeper.Handles, handleOf(f))
	}
	if s.desktop.Handle != 0 { // mezzo-init keeps the desktop open, or it could be gone by the time the command starts a child
		keeper.Desktop, keeper.Handles = s.desktop.Name, append(keeper.Handles, s.desktop.Handle)
	}
	p, err := keeper.Start()
	return p, os.NewSyscallError("start mezzo-init", err)
}

// openDesktop returns the desktop that all commands share. If Windows refuses to open it, the commands use the agent's desktop.
func (r *Runtime) openDesktop(c *container) winjob.Desktop {
	d, err := winjob.OpenDesktop("mezzo-" + c.instance)
	if err != nil {
		r.noDesktop.Do(func() { r.log.Info("using the desktop of services, which has room for about 100 tasks", "error", err) })
	}
	return d
}

// startCommand starts a suspended command in the container's job object. If the container shares its ancestors' limits, its
// job object is nested in theirs. The command gets its own console, so that a Ctrl-C sent to it affects no other container.
func (c *container) startCommand(on winjob.Desktop, command isolator.Command, dir string, streams []windows.Handle) (*winjob.Process, error) {
	jobs := []winjob.Job{c.job}
	for inner := c; inner.Job.Nested && inner.parent != nil; inner = inner.parent {
		job, err := winjob.Open(inner.parent.jobName())
		if err != nil {
			return nil, err
		}
		defer job.Close()
		jobs = slices.Insert(jobs, 0, job)
	}
	var started *winjob.Process
	path, err := lookUp(command.Path, dir, command.Env)
	if err == nil {
		started, err = winjob.Command{
			Path: path, Line: isolator.CommandLine(command.Args), Dir: dir, Env: command.Env,
			Handles: streams, Jobs: jobs, Flags: windows.CREATE_SUSPENDED | windows.CREATE_NO_WINDOW | outlive, Desktop: on.Name,
		}.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("execute '%.200s': %w", command.Path, err)
	}
	return started, nil
}
