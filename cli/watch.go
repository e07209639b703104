package cli

import (
	"context"
	"fmt"
	"io"
	"reflect"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/moby/term"
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// Escape sequences of terminals. Erasing begins at the cursor.
const (
	eraseLine   = "\x1b[K"
	eraseScreen = "\x1b[J"
	cursorHome  = "\x1b[H"
)

// lister gets a command's output from the cluster.
type lister func(ctx context.Context, c *client.Client, args []string) (Rows, error)

// Listing makes a command print what list returns, once or with --watch.
func (o *Options) Listing(cmd *cobra.Command, list lister) *cobra.Command {
	watch := cmd.Flags().BoolP("watch", "w", false, "keep the output up to date until Ctrl-C")
	cmd.RunE = o.Connected(func(cmd *cobra.Command, c *client.Client, a []string) error {
		next := func() (Rows, error) { return list(cmd.Context(), c, a) }
		r, err := next()
		switch {
		case err != nil:
			return err
		case *watch:
			return o.watch(cmd, r, next)
		}
		if err := o.Print(cmd.OutOrStdout(), r); err != nil || !r.Failed {
			return err
		}
		return ExitError(ExitFailed)
	})
	return cmd
}

// watch redraws a terminal every second, or less often if the cluster is slow. Other outputs get the rows again whenever they
// have changed. Errors are shown, but don't end it.
func (o *Options) watch(cmd *cobra.Command, r Rows, next func() (Rows, error)) error {
	var last any
	var trouble error
	for took := time.Duration(0); ; {
		now := r.Value
		if trouble != nil {
			now = trouble.Error()
		}
		if err := o.refresh(cmd, r, trouble, !reflect.DeepEqual(now, last)); err != nil {
			return err
		}
		last = now
		_ = backoff.Sleep(cmd.Context(), min(max(time.Second, 2*took), 10*time.Second))
		began := time.Now()
		fresh, err := next()
		if cmd.Context().Err() != nil {
			return nil //nolint:nilerr // Ctrl-C ends it
		}
		if trouble = err; err == nil {
			r, took = fresh, time.Since(began)
		}
	}
}

func (o *Options) refresh(cmd *cobra.Command, r Rows, trouble error, changed bool) error {
	out := cmd.OutOrStdout()
	if fd, ok := screen(out); ok && o.Output != "json" {
		r.colors = paletteOf(out)
		title := r.colors.paint(text.Faint, cmd.CommandPath()+" at "+time.Now().Format(time.TimeOnly)+"; Ctrl-C to stop")
		if trouble != nil {
			title = r.colors.paint(text.FgRed, "Out of date: "+Escape(trouble.Error()))
		}
		return redraw(out, fd, title+"\n\n"+r.table(o.Output == "wide"))
	}
	switch {
	case !changed:
		return nil
	case trouble != nil:
		_, err := fmt.Fprintln(cmd.ErrOrStderr(), "mezzo:", escapeLines(trouble.Error()))
		return err
	}
	r.Notes = append(r.Notes, "") // an empty line between tables
	return o.Print(out, r)
}

// redraw replaces what a terminal shows by as much of a page as fits.
func redraw(w io.Writer, fd uintptr, page string) error {
	lines := strings.Split(strings.TrimSuffix(page, "\n"), "\n")
	if size, err := term.GetWinsize(fd); err == nil && size.Height > 2 {
		if room := int(size.Height) - 2; len(lines) > room+1 {
			lines = append(lines[:room], fmt.Sprintf("and %d more lines", len(lines)-room))
		}
		for i, line := range lines {
			lines[i] = text.Snip(line, int(size.Width)-1, "…")
		}
	}
	_, err := io.WriteString(w, cursorHome+strings.Join(lines, eraseLine+"\n")+eraseLine+"\n"+eraseScreen)
	return err
}
