package download

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"
)

// openProgram runs the site's program for a scheme. It gets the URI as its argument, and writes the content to its standard output.
func (f *Fetcher) openProgram(ctx context.Context, program, uri string, log io.Writer) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	watch := time.AfterFunc(f.config.StallTimeout, func() {
		cancel(fmt.Errorf("%w: nothing received for %v", errStalled, f.config.StallTimeout))
	})
	p := &programOutput{program: program, log: log}
	p.cmd = programCommand(ctx, program, uri)
	p.cmd.Stderr = &p.complaints
	p.cmd.WaitDelay = time.Second // programs may leave others behind that hold the pipe
	stop := func() {
		watch.Stop()
		cancel(nil)
	}
	var err error
	if p.out, err = p.cmd.StdoutPipe(); err == nil {
		err = f.config.Access.Start(p.cmd)
	}
	if err != nil {
		stop()
		return nil, fmt.Errorf("run %s: %w", program, err)
	}
	return &watchedBody{ctx: ctx, body: p, watch: watch, stall: f.config.StallTimeout, stop: stop}, nil
}

// programOutput is what a program writes. It ends with an error if the program fails.
type programOutput struct {
	program    string
	log        io.Writer
	cmd        *exec.Cmd
	out        io.ReadCloser
	complaints tail
	ended      bool
}

// Read implements io.Reader.
func (p *programOutput) Read(b []byte) (int, error) {
	n, err := p.out.Read(b)
	if err == nil {
		return n, nil
	}
	if failed := p.wait(); failed != nil {
		return n, failed
	}
	return n, io.EOF
}

func (p *programOutput) wait() error {
	if p.ended {
		return nil
	}
	p.ended = true
	err := p.cmd.Wait()
	text := strings.TrimSpace(p.complaints.String())
	if text != "" {
		logf(p.log, "%s says: %s", p.program, text)
	}
	if err == nil {
		return nil
	}
	lines := strings.Split(text, "\n")
	return fmt.Errorf("%s: %w: %s", p.program, err, lines[len(lines)-1])
}

// Close ends the program, which has been killed if it was still running.
func (p *programOutput) Close() error {
	err := p.wait()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) || errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	return err
}

// tail keeps the end of what is written to it. It doesn't embed the buffer: io.Copy would call its ReadFrom.
type tail struct{ end bytes.Buffer }

// Write implements io.Writer.
func (t *tail) Write(p []byte) (int, error) {
	const most = 8 << 10
	n, err := t.end.Write(p)
	if more := t.end.Len() - most; more > 0 {
		t.end.Next(more)
	}
	return n, err
}

func (t *tail) String() string { return t.end.String() }
