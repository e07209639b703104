package launcher

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/winjob"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// jobProcess is a container's job object with its mezzo-init.
type jobProcess struct {
	runtime *initRuntime
	c       *container
	job     winjob.Job
	init    *winjob.Process
	// interrupting is set while Ctrl-C is on its way. Each takes a process, and clients can ask for any number.
	interrupting atomic.Bool
}

func (p *jobProcess) number() int { return p.init.ID }

// signal presses Ctrl-C for the signals that ask a command to end. Windows has no others.
func (p *jobProcess) signal(s syscall.Signal) error {
	switch r := &p.c.record; {
	case s == syscall.SIGKILL || r.Heritage.Idle:
		return p.job.Kill()
	case s != syscall.SIGTERM && s != syscall.SIGINT:
		return fmt.Errorf("Windows has no signal %d: use SIGINT, SIGTERM or SIGKILL", s)
	case !p.interrupting.Swap(true):
		pid := r.Job.Command
		p.runtime.spawn(func() { p.interrupt(pid) })
	}
	return nil
}

// interrupt leaves the work to another process, because that has to join the command's console.
func (p *jobProcess) interrupt(pid int) {
	defer p.interrupting.Store(false)
	l := p.runtime
	sender, err := l.ownProgram(l.config.InitPath, "mezzo-init", initproto.InterruptArg, strconv.Itoa(pid)).Start()
	if err != nil {
		l.complain(p.c, "signal not delivered", slog.Any("error", err))
		return
	}
	defer sender.Close()
	_, _ = sender.Wait(l.ctx) // it fails for a command without a console, which is killed after its grace period
}

func (p *jobProcess) wait(ctx context.Context) error {
	_, err := p.init.Wait(ctx)
	if err == nil {
		p.job.End() // in case somebody has killed mezzo-init
	}
	return err
}

func (p *jobProcess) close() {
	if p.c.record.Debug { // it ends with the agent
		_ = p.job.Kill()
	}
	p.job.Close()
	p.init.Close()
}

// resume lets the command run. It does nothing to one that is running.
func (p *jobProcess) resume() error {
	if p.c.record.Heritage.Idle {
		return nil
	}
	thread, err := p.init.Borrow(windows.Handle(p.c.record.Job.Thread))
	if err == nil {
		defer windows.CloseHandle(thread)
		_, err = windows.ResumeThread(thread)
	}
	return os.NewSyscallError("release the command", err)
}

func (p *jobProcess) limit(r resource.Resources, limits map[string]resource.Limit) error {
	if p.c.record.Job.Nested {
		return nil
	}
	return errors.Join(p.job.LimitCPUs(isolator.Ceiling("cpus", r, limits)), p.job.LimitMemory(uint64(isolator.Ceiling("mem", r, limits)*(1<<20))))
}

func (p *jobProcess) usage() (containerizer.Usage, error) {
	u, err := p.job.Usage()
	out := containerizer.Usage{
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

// heldJob is a job whose command is suspended.
type heldJob struct{ *jobProcess }

func (heldJob) ready(context.Context) error { return nil }

func (heldJob) close() {}

// release records the release first, so that no agent takes a command that has run for one that never did.
func (h heldJob) release(context.Context) error {
	if err := appendStatus(h.c.file, initproto.AppendRecord(nil, initproto.Released, 0)); err != nil {
		return fmt.Errorf("release the command: %w", err)
	}
	return h.resume()
}

func (h heldJob) abandon() error { return endProcess(context.Background(), h.jobProcess) }

// borrow returns a copy of a handle that the container's mezzo-init holds.
func (c *container) borrow(theirs uintptr) (windows.Handle, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.process.(*jobProcess)
	if !ok {
		return 0, containerizer.ErrUnknownContainer
	}
	return p.init.Borrow(windows.Handle(theirs))
}

// storeNote puts a note into memory that exists for as long as some process has its handle.
func storeNote(text string) (*os.File, error) {
	data := []byte(text + "\n") // never empty
	memory, err := windows.CreateFileMapping(windows.InvalidHandle, nil, windows.PAGE_READWRITE, 0, uint32(len(data)), nil)
	if err != nil {
		return nil, fmt.Errorf("keep the container's environment: %w", err)
	}
	return os.NewFile(uintptr(memory), "note"), copyNote(memory, data, windows.WriteProcessMemory)
}

// copyNote copies between the memory of a note and data, in the direction of move.
func copyNote(memory windows.Handle, data []byte, move func(windows.Handle, uintptr, *byte, uintptr, *uintptr) error) error {
	view, err := windows.MapViewOfFile(memory, windows.FILE_MAP_WRITE, 0, 0, uintptr(len(data)))
	if err != nil {
		return err
	}
	return errors.Join(move(windows.CurrentProcess(), view, &data[0], uintptr(len(data)), nil), windows.UnmapViewOfFile(view))
}

// recall returns the note of a running container.
func recall(c *container) (*note, error) {
	r, n := c.recorded().Job, &note{}
	memory, err := c.borrow(r.Note)
	if err == nil {
		defer windows.CloseHandle(memory)
		data := make([]byte, r.NoteSize+1)
		err = cmp.Or(copyNote(memory, data, windows.ReadProcessMemory), json.Unmarshal(data, n), n.check())
	}
	if err != nil {
		return nil, fmt.Errorf("enter container %q: %w", c.id, err)
	}
	return n, nil
}

// probeCommand runs a command in the container's job, and returns its wait status.
func (l *Launcher) probeCommand(ctx context.Context, c *container, p containerizer.Probe) (int, error) {
	if c.recorded().Launcher != "" {
		return l.probeByExec(ctx, c, p.Index)
	}
	n, err := recall(c)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errNoProbe, err)
	}
	command, err := n.probe(p.Index)
	if err != nil {
		return 0, err
	}
	job, err := winjob.New("")
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errNoProbe, err)
	}
	defer job.Close() // which ends whatever is left of the command
	output, err := pipeToStderr(c)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errNoProbe, err)
	}
	defer output.Close()
	desktop := l.openDesktop(c)
	defer desktop.Close()
	plan := &initproto.Plan{Path: command.Path, Args: command.Args, Env: command.Env, Dir: n.Dir}
	started, err := l.startIn(c, job, desktop, plan, []windows.Handle{handleOf(l.null), handleOf(output), handleOf(output)})
	if err != nil {
		return 0, err
	}
	defer started.Close()
	if _, err := windows.ResumeThread(started.Thread); err != nil {
		return 0, err
	}
	code, err := started.Wait(ctx)
	return int(code) << 8, err
}

// pipeToStderr returns a pipe whose content is appended to the container's stderr. What can't be written there is dropped.
func pipeToStderr(c *container) (*os.File, error) {
	from, to, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	stderr, _ := openRegular(filepath.Join(c.recorded().Heritage.Sandbox, "stderr"), os.O_WRONLY|os.O_APPEND)
	go func() {
		defer closeFiles(from, stderr)
		_, _ = io.Copy(stderr, from)
		_, _ = io.Copy(io.Discard, from)
	}()
	return to, nil
}
