package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/winjob"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Enter runs another command in a container's job; see isolator.Enterer.
func (r *Runtime) Enter(ctx context.Context, request isolator.EnterRequest, started func(pid int)) (none isolator.ExitStatus, err error) {
	defer func() { err = final(err) }()
	if request.Terminal != nil {
		return none, errNoTerminal
	}
	c, n, err := r.recall(request.Container.ID)
	if err != nil {
		return none, err
	}
	var files [3]*os.File
	defer func() { closeFiles(files[:]...) }()
	for i, path := range []string{request.Stdin, request.Stdout, request.Stderr} {
		if files[i], err = os.OpenFile(cmp.Or(path, os.DevNull), [...]int{os.O_RDONLY, os.O_WRONLY, os.O_WRONLY}[i], 0); err != nil {
			return none, fmt.Errorf("open the command's streams: %w", err)
		}
	}
	return r.run(ctx, c, n, request, files, func(pid int) {
		closeFiles(files[:]...)
		started(pid)
	})
}

// run runs a command in a new job, nested in the container's job. Only the plugin has a handle to the new job, so the
// job ends if the plugin exits.
func (r *Runtime) run(ctx context.Context, c *container, n *initclient.Note, request isolator.EnterRequest, files [3]*os.File, started func(int)) (none isolator.ExitStatus, err error) {
	s := &container{instance: c.instance, id: request.ID, parent: c}
	s.Job.Nested = true
	if s.job, err = winjob.New(""); err != nil {
		return none, err
	}
	defer s.job.Close()
	defer s.job.End()
	desktop := r.openDesktop(c)
	defer desktop.Close()
	command := request.Command
	command.Env = append(n.Env.Strings(), command.Env...)
	p, err := s.startCommand(desktop, command, n.Dir, []windows.Handle{handleOf(files[0]), handleOf(files[1]), handleOf(files[2])})
	if err != nil {
		return none, err
	}
	defer p.Close()
	if s.Job.Command = p.ID; s.id != "" {
		r.set(s.id, s)
		defer r.set(s.id, nil)
	}
	if _, err := windows.ResumeThread(p.Thread); err != nil {
		return none, err
	}
	started(p.ID)
	code, err := p.Wait(ctx)
	if err != nil {
		return none, err
	}
	return s.exitOf(code), nil
}

// recall returns a running container and its initclient.Note, which it reads from the container's mezzo-init.
func (r *Runtime) recall(id string) (c *container, n *initclient.Note, err error) {
	if c, err = r.running(id); err != nil {
		return nil, nil, err
	}
	memory, err := c.init.Borrow(windows.Handle(c.Job.Note))
	if err == nil {
		defer windows.CloseHandle(memory)
		data := make([]byte, c.Job.NoteSize+1)
		if err = copyNote(memory, data, windows.ReadProcessMemory); err == nil {
			n, err = initclient.DecodeNote(data)
		}
	}
	if err != nil {
		return nil, nil, fmt.Errorf("enter container %q: %w", id, err)
	}
	return c, n, nil
}

// Inspect is unsupported. The agent never needs it, because all commands run as the agent's user.
func (*Runtime) Inspect(context.Context, isolator.InspectRequest) (isolator.Inspection, error) {
	return isolator.Inspection{}, errors.ErrUnsupported
}

// Check runs a check once; see isolator.Checker.
func (r *Runtime) Check(ctx context.Context, request isolator.CheckRequest) (isolator.CheckResult, error) {
	return request.Within(ctx, func(ctx context.Context) (result isolator.CheckResult, _ error) {
		if request.Scheme != "" {
			return r.checks.Check(ctx, request, nil)
		}
		c, n, err := r.recall(request.Container.ID)
		if err != nil {
			return result, err
		}
		output, err := pipeToStderr(c)
		if err != nil {
			return result, err
		}
		defer output.Close()
		command, err := initclient.ProbeAt(n.Probes, request.Index)
		if err == nil {
			result.Exit, err = r.run(ctx, c, n, isolator.EnterRequest{Command: command}, [3]*os.File{r.null, output, output}, func(int) {})
		}
		if err != nil {
			result.Failure = err.Error()
		}
		return result, nil
	})
}

// pipeToStderr returns a pipe whose content is appended to the container's stderr. Output that can't be written there is dropped.
func pipeToStderr(c *container) (*os.File, error) {
	from, to, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	stderr, _ := openOutput(c.Heritage.Sandbox, "stderr")
	go func() {
		defer closeFiles(from, stderr)
		_, _ = io.Copy(stderr, from)
		_, _ = io.Copy(io.Discard, from)
	}()
	return to, nil
}

// Input writes to the command's input; see isolator.Attacher. mezzo-init holds the pipe open and Input only borrows a
// copy, so the command doesn't notice when the runtime exits.
func (r *Runtime) Input(ctx context.Context, request isolator.InputRequest) error {
	c, err := r.running(request.Container.ID)
	if err != nil {
		return err
	}
	pipe, err := c.borrowInput(request.End)
	if err != nil {
		return sdk.Errorf(sdk.NotFound, "the container takes no input")
	}
	defer pipe.Close()
	defer context.AfterFunc(ctx, func() { closeFiles(pipe) })()
	if len(request.Data) > 0 {
		_, err = pipe.Write(request.Data)
	}
	return err
}

// borrowInput duplicates mezzo-init's handle to the command's stdin. If last is set, it also closes the original, to end the input.
// Windows can reuse a closed handle's number, so borrowInput first records in the status file that the input has ended.
func (c *container) borrowInput(last bool) (*os.File, error) {
	c.input.Lock()
	defer c.input.Unlock()
	if s, _ := initclient.ReadStatus(c.status); s.InputEnded || c.Job.Input == 0 {
		return nil, os.ErrClosed
	}
	options := uint32(windows.DUPLICATE_SAME_ACCESS)
	if last {
		if err := initclient.AppendStatus(c.status, initproto.InputEnded); err != nil {
			return nil, err
		}
		options |= windows.DUPLICATE_CLOSE_SOURCE
	}
	var ours windows.Handle
	if err := windows.DuplicateHandle(c.init.Handle, windows.Handle(c.Job.Input), windows.CurrentProcess(), &ours, 0, false, options); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(ours), "the command's input"), nil
}

// Resize does nothing: job objects have no terminals.
func (*Runtime) Resize(context.Context, isolator.ResizeRequest) error { return nil }
