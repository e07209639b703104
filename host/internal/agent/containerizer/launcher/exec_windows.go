package launcher

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// execProcess is a debug container in a container that an isolator has started. The isolator runs the command, and opens named
// pipes for its streams.
type execProcess struct {
	run    func()
	cancel context.CancelFunc
	input  *os.File      // for clients; nil once it has ended. Guarded by the container's mu
	done   chan struct{} // closed when the command has ended
	status isolator.ExitStatus
}

// launcherOf returns the isolator that has started a container, and the interface of it that the caller needs.
func launcherOf[T any](l *Launcher, c *container) (*isolatorState, T, error) {
	var able T
	name := c.recorded().Launcher
	for _, i := range l.isolators {
		if able, ok := i.Launcher.(T); ok && i.Name == name {
			return i, able, nil
		}
	}
	return nil, able, fmt.Errorf("isolator %q has started the container, and is not configured", name)
}

func (l *initRuntime) createExec(c *container, plan *merged) (held, error) {
	i, execer, err := launcherOf[isolator.Execer](l.Launcher, c.parent)
	if err != nil {
		return nil, err
	}
	stdin, input, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	path, args := commandLine(c.spec.Command)
	request := isolator.ExecRequest{
		Container: c.parent.forIsolator(l.config.Instance, i), ID: c.id,
		Args: append([]string{path}, args[1:]...), Env: containerizer.WithVariables(nil, c.spec.Command.Environment),
	}
	if t := c.spec.Terminal; t != nil {
		request.Terminal = &isolator.Terminal{Rows: uint32(t.Rows), Columns: uint32(t.Columns)}
	}
	stdout, stderr := plan.stdout, plan.stderr
	plan.stdout, plan.stderr = nil, nil // they outlive the launch
	ctx, cancel := context.WithCancel(c.ctx)
	p := &execProcess{cancel: cancel, input: input, done: make(chan struct{})}
	p.run = func() {
		defer closeFiles(stdin, stdout, stderr)
		var err error
		var output sync.WaitGroup
		request.Stdin = servePipe(ctx, new(sync.WaitGroup), &err, func(f *os.File) { _, _ = io.Copy(f, stdin) })
		request.Stdout = servePipe(ctx, &output, &err, func(f *os.File) { _, _ = io.Copy(stdout, f) })
		request.Stderr = servePipe(ctx, &output, &err, func(f *os.File) { _, _ = io.Copy(stderr, f) })
		if err == nil {
			p.status, err = execer.Exec(ctx, request)
		}
		if err != nil && ctx.Err() == nil {
			p.status = isolator.ExitStatus{Code: 1, Known: true}
			defer fmt.Fprintln(stderr, i.named(err))
		}
		cancel()
		close(p.done)
		output.Wait()
	}
	c.adopt(p, 0, 0)
	return heldExec{p}, nil
}

// probeByExec has the container's isolator run the command of a probe, and returns its wait status.
func (l *Launcher) probeByExec(ctx context.Context, c *container, index int) (int, error) {
	r := c.recorded()
	command, err := (&note{Probes: r.Probes}).probe(index)
	if err != nil {
		return 0, err
	}
	i, execer, err := launcherOf[isolator.Execer](l, c)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errNoProbe, err)
	}
	// The isolator gets pipes, because the task can replace the file by a link. Without the file, the output is dropped.
	stderr, _ := openRegular(filepath.Join(r.Heritage.Sandbox, "stderr"), os.O_WRONLY|os.O_APPEND)
	keep := func(pipe *os.File) { _, _ = io.Copy(stderr, pipe) }
	var output sync.WaitGroup
	defer func() { go func() { output.Wait(); closeFiles(stderr) }() }()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	request := isolator.ExecRequest{
		Container: c.forIsolator(l.config.Instance, i), Args: append([]string{command.Path}, command.Args[1:]...), Env: command.Env,
		Stdout: servePipe(ctx, &output, &err, keep), Stderr: servePipe(ctx, &output, &err, keep),
	}
	var status isolator.ExitStatus
	if err == nil {
		status, err = execer.Exec(ctx, request)
	}
	switch {
	case sdk.CodeOf(err) == sdk.FailedPrecondition: // for example, there is no such program
		return 0, err
	case err != nil || !status.Known:
		return 0, fmt.Errorf("%w: %w", errNoProbe, cmp.Or(err, errors.New("the command's exit code was lost")))
	}
	return int(status.Code) << 8, nil
}

// servePipe makes a named pipe for one client, and returns its name. It calls use once the client has come or ctx has ended.
func servePipe(ctx context.Context, group *sync.WaitGroup, failure *error, use func(*os.File)) string {
	const buffer = 64 << 10
	name := `\\.\pipe\mezzo-` + rand.Text()
	private, err := windows.SecurityDescriptorFromString("D:P(A;;GA;;;SY)(A;;GA;;;BA)") // by default, everybody may read
	var h windows.Handle
	if err == nil {
		h, err = windows.CreateNamedPipe(windows.StringToUTF16Ptr(name), windows.PIPE_ACCESS_DUPLEX|windows.FILE_FLAG_FIRST_PIPE_INSTANCE,
			windows.PIPE_REJECT_REMOTE_CLIENTS, 1, buffer, buffer, 0,
			&windows.SecurityAttributes{Length: uint32(unsafe.Sizeof(windows.SecurityAttributes{})), SecurityDescriptor: private})
	}
	if err != nil {
		*failure = fmt.Errorf("make a pipe: %w", err)
		return ""
	}
	group.Go(func() {
		stop := context.AfterFunc(ctx, func() {
			own, _ := os.Open(name) // only a client ends the wait
			closeFiles(own)
		})
		_ = windows.ConnectNamedPipe(h, nil) // it also fails if the client was faster
		stop()
		f := os.NewFile(uintptr(h), name)
		defer f.Close()
		use(f)
	})
	return name
}

func (*execProcess) number() int { return 0 }

// signal gives up the call, whatever the signal. The isolator then kills the command.
func (p *execProcess) signal(syscall.Signal) error {
	p.cancel()
	return nil
}

func (p *execProcess) wait(ctx context.Context) error {
	select {
	case <-p.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *execProcess) close() { closeFiles(p.input) }

// heldExec is a command that the isolator hasn't been asked to run yet.
type heldExec struct{ *execProcess }

func (heldExec) ready(context.Context) error { return nil }

func (heldExec) close() {}

func (h heldExec) release(context.Context) error {
	go h.run()
	return nil
}

// abandon only makes run close the streams.
func (h heldExec) abandon() error {
	h.cancel()
	go h.run()
	return nil
}
