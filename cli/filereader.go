package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"

	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/host/client"
)

// maxLabel is the maximum length of the name that is printed before each line.
const maxLabel = 40

// fileReader prints one file of a sandbox, for `mezzo logs` and `mezzo tail`.
type fileReader struct {
	sandbox *client.Sandbox
	file    string
	// lines is how many lines to print from the end. A negative number means all lines, including those in rotated files.
	lines int
	to    io.Writer
	flush func() error
}

// print prints the file up to its present end.
func (r fileReader) print(ctx context.Context) (err error) {
	defer func() { err = errors.Join(err, r.flush()) }()
	if r.lines < 0 {
		return r.sandbox.CopyAll(ctx, r.to, r.file)
	}
	offset, err := r.sandbox.LastLines(ctx, r.file, r.lines)
	if err == nil {
		_, err = r.sandbox.Copy(ctx, r.to, r.file, offset)
	}
	return err
}

// follow prints the file as it grows, until the ended channel is closed. The away callback runs whenever the agent is unreachable.
func (r fileReader) follow(ctx context.Context, ended <-chan struct{}, away func(error)) (err error) {
	defer func() { err = errors.Join(err, r.flush()) }()
	if r.lines < 0 {
		return r.sandbox.Follow(ctx, r.to, r.file, ended, away)
	}
	offset, _ := r.sandbox.LastLines(ctx, r.file, r.lines) // ignore errors: FollowFrom either waits for the file or agent, or fails too
	return r.sandbox.FollowFrom(ctx, r.to, r.file, offset, ended, away)
}

// copiers follows several files at once. A failure in one file doesn't stop the others, unless the output pipe is broken.
type copiers struct {
	cmd   *cobra.Command
	group errgroup.Group
	stop  context.CancelCauseFunc
}

func (c *copiers) begin(ctx context.Context, cmd *cobra.Command) context.Context {
	c.cmd = cmd
	ctx, c.stop = context.WithCancelCause(ctx)
	return ctx
}

// follow starts to follow a file of the named task. It returns a channel that is closed when the whole file is printed.
func (c *copiers) follow(ctx context.Context, name string, r fileReader, ended <-chan struct{}) <-chan struct{} {
	done := make(chan struct{})
	c.group.Go(func() error {
		defer close(done)
		switch err := r.follow(ctx, ended, func(err error) { warnf(c.cmd, "%s: output interrupted: %v", name, err) }); {
		case errors.Is(err, syscall.EPIPE):
			c.stop(err)
		case err != nil && ctx.Err() == nil:
			warnf(c.cmd, "%s: %v", name, err)
			return ExitError(ExitFailed)
		}
		return nil
	})
	return done
}

// wait blocks until everything is printed. If failure isn't nil, it stops the copiers first.
func (c *copiers) wait(ctx context.Context, failure error) error {
	defer c.stop(nil)
	if failure != nil {
		c.stop(failure)
	}
	err := c.group.Wait()
	return cmp.Or(context.Cause(ctx), err)
}

func warnf(cmd *cobra.Command, format string, a ...any) {
	fmt.Fprintln(cmd.ErrOrStderr(), "mezzo:", Escape(fmt.Sprintf(format, a...)))
}

// labels formats the task names that prefix output lines. A name always gets the same color.
type labels struct {
	colors map[string]text.Color
	width  int
}

func snipLabel(name string) string { return text.Snip(Escape(name), maxLabel, "…") }

func (l *labels) fit(name string) { l.width = max(l.width, min(len(name), maxLabel)) }

func (l *labels) has(name string) bool {
	_, used := l.colors[name]
	return used
}

// writer returns a writer that prefixes each line with name.
func (l *labels) writer(out io.Writer, name string) *lineWriter {
	return wholeLines(out, l.label(out, name))
}

func (l *labels) label(out io.Writer, name string) string {
	if l.colors == nil {
		l.colors = map[string]text.Color{}
	}
	if !l.has(name) {
		colors := []text.Color{text.FgCyan, text.FgMagenta, text.FgGreen, text.FgYellow, text.FgBlue}
		l.colors[name] = colors[len(l.colors)%len(colors)]
	}
	return paletteOf(out).paint(l.colors[name], fmt.Sprintf("%-*s | ", l.width, name))
}

// wholeLines returns a line-buffered writer, so that the lines of several files don't get mixed when they're written to the same output.
func wholeLines(out io.Writer, label string) *lineWriter {
	if _, ok := screen(out); ok {
		return &lineWriter{to: out, label: label, clean: withoutControls}
	}
	return &lineWriter{to: out, label: label}
}

// withoutControls disables control sequences, which a task could use to overwrite the lines of other tasks.
func withoutControls(s string) string {
	return escapeLines(strings.ReplaceAll(harmless().ReplaceAllString(s, ""), "\r", ""))
}
