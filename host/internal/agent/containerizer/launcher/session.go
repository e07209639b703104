package launcher

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"

	"github.com/mezzo-cluster/mezzo/internal/container/drain"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// session tracks the call that runs a debug container's command in its parent's runtime.
type session struct {
	done   chan struct{} // closed when the call has returned
	status isolator.ExitStatus
	err    error
}

// stream is one of a session's standard streams.
type stream struct {
	// path is where the runtime connects.
	path string
	// take returns the agent's end of the stream. Call it after the command has started.
	take func() (*os.File, error)
	// finish is called when the runtime has returned. It writes a final message to the stream, if the operating system allows that.
	finish func(last string)
}

// enter starts the command of a debug container.
func (l *Launcher) enter(c *container) (err error) {
	ctx, stop := l.withTimeout(c.ctx)
	defer stop()
	i := c.parent.runBy()
	if err := i.await(ctx); err != nil {
		return cause(c, err)
	}
	request := isolator.EnterRequest{
		Container: c.parent.forIsolator(l.config.Instance, i), ID: c.id, Command: commandOf(c.spec.Command), Terminal: terminalOf(c.spec.Terminal),
	}
	if request.Identity, err = l.identity(ctx, c.parent, c.spec.User); err != nil {
		return cause(c, err)
	}
	p, started := l.newProcess(i, c, 0, 0), make(chan error, 1)
	s := &session{done: make(chan struct{})}
	p.session = s
	input := c.spec.Stdin || c.spec.Terminal != nil
	l.group.Go(func() {
		defer close(s.done)
		s.status, s.err = l.runSession(p, request, input, started)
		select {
		case started <- cmp.Or(s.err, errors.New("the runtime hasn't started the command")):
		default:
		}
	})
	select {
	case err = <-started:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		p.close()
		<-s.done
		return cause(c, i.explain(ctx, "run the command", err))
	}
	c.mu.Lock()
	c.runtime = i
	c.mu.Unlock()
	c.adopt(p)
	l.watch(c, nil)
	l.announce(c)
	return nil
}

// runSession asks the runtime to run a command. Once the command has started, runSession attaches the command's streams
// to the container. It reports the result of that step on the started channel.
func (l *Launcher) runSession(p *process, r isolator.EnterRequest, input bool, started chan<- error) (status isolator.ExitStatus, err error) {
	var streams [3]*stream
	var last string
	for n, path := range []*string{&r.Stdin, &r.Stdout, &r.Stderr} {
		if n == 0 && !input {
			continue
		}
		if streams[n], err = l.newStream(n == 0); err != nil {
			return status, fmt.Errorf("prepare the command's streams: %w", err)
		}
		*path = streams[n].path
		defer func() { streams[n].finish(last); last = "" }() // deferred calls run in reverse, so only stderr gets the final message
	}
	begin := func(pid int) {
		p.pid = pid
		started <- p.c.attached.takeStreams(streams)
	}
	if replacer, ok := as[isolator.FileReplacer](p.runtime, isolator.CanDiscover); ok && r.Command.Path == jobproto.ReplaceFiles {
		return replaceFiles(p, replacer, r, begin)
	}
	if enterer, ok := as[isolator.Enterer](p.runtime, isolator.CanEnter); ok {
		return enterer.Enter(p.ctx, r, begin)
	}
	execer, ok := p.runtime.Launcher.(isolator.Execer)
	if !ok || !onWindows {
		return status, errors.New("no other command can be run in the container")
	}
	begin(0)
	if status, err = execer.Exec(p.ctx, execRequest(r)); err != nil && p.ctx.Err() == nil {
		status, last = isolator.ExitStatus{Code: 1, Known: true}, p.runtime.named(err).Error()+"\n"
	}
	return status, err
}

// replaceFiles handles a session whose command is jobproto.ReplaceFiles, and prints the result as that command would.
func replaceFiles(p *process, replacer isolator.FileReplacer, r isolator.EnterRequest, begin func(pid int)) (isolator.ExitStatus, error) {
	var unhandled string
	request, err := jobproto.ParseSession(r)
	if err == nil {
		unhandled, err = replacer.ReplaceFiles(p.ctx, request)
	}
	if err != nil {
		if !sdk.CodeOf(err).Final() { // fail the session's start, so that its client retries
			return isolator.ExitStatus{}, err
		}
		err = p.runtime.explain(p.ctx, "replace files", err)
	}
	stdout, stderr, status := jobproto.Output(unhandled, err)
	for path, text := range map[string]string{r.Stdin: "", r.Stdout: stdout, r.Stderr: stderr} {
		if path == "" {
			continue
		}
		conn, err := new(net.Dialer).DialContext(p.ctx, "unix", path)
		if err != nil {
			return status, fmt.Errorf("connect to the session's streams: %w", err)
		}
		_, _ = io.WriteString(conn, text) // it fits into the socket's buffer
		_ = conn.Close()
	}
	begin(0)
	return status, nil
}

func execRequest(r isolator.EnterRequest) isolator.ExecRequest {
	return isolator.ExecRequest{
		Container: r.Container, ID: r.ID, Args: append([]string{r.Command.Path}, r.Command.Args[1:]...), Env: r.Command.Env,
		Stdin: r.Stdin, Stdout: r.Stdout, Stderr: r.Stderr, Terminal: r.Terminal,
	}
}

// takeStreams stores the agent's ends of a session's streams, so that a client can attach to them.
func (a *attachments) takeStreams(streams [3]*stream) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	for n, s := range streams {
		if s == nil {
			continue
		}
		switch f, err := s.take(); {
		case err != nil:
			return fmt.Errorf("open the command's streams: %w", err)
		case n == 0:
			a.stdin = f
		default:
			a.pipes = append(a.pipes, drain.New(f))
		}
	}
	return nil
}
