package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/moby/term"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
)

const workspaceStartHelp = `. If it's already running, this only opens
another shell. The workspace keeps running when you leave the shell, until you stop it or it has been idle
for your team's workspace_idle. Only the home folder outlasts a stop.

A flag that you leave out keeps its last value, so only the first start needs --image. To change a
setting of a running workspace, stop it first.`

// shellScript starts bash, or sh if bash is missing. It avoids a login shell, because /etc/profile often drops the image's PATH.
var shellScript = useEntrypoint + `command -v bash >/dev/null && exec bash; exec sh`

// confirmScript fails unless the workspace can keep running. It prints why the image's entrypoint has failed, if it has.
var confirmScript = "command -v sleep >/dev/null || exit\n" + useEntrypoint + `[ ! -s "$files-ready" ] || cat "$files-ready"`

func (a *app) newWorkspaceStart() (c *cobra.Command) {
	var jupyter, detach bool
	examples := "mezzo workspace start --gpus 1 --image pytorch/pytorch\nmezzo workspace start    # with the same settings\n" +
		"mezzo workspace start --jupyter --image quay.io/jupyter/scipy-notebook"
	c = command("start", "Start your workspace, and open a shell in it", examples, func(ctx context.Context, _ []string) error {
		w, err := a.myWorkspace(ctx)
		if err != nil {
			return err
		}
		s, err := w.start(ctx, c.Flags())
		switch {
		case err != nil:
			return err
		case detach:
			return a.show(s, func() {})
		case jupyter:
			return w.serveJupyter(ctx, s)
		}
		return w.openShell(ctx, s)
	})
	c.Long = c.Short + workspaceStartHelp
	new(defaultSettings).addFlags(c.Flags())
	c.Flags().BoolVar(&jupyter, "jupyter", false, "instead of a shell, start the image's JupyterLab, and print its link")
	c.Flags().BoolVarP(&detach, "detach", "d", false, "return once the workspace runs, without a shell")
	c.MarkFlagsMutuallyExclusive("jupyter", "detach")
	return c
}

// ensureRunning starts a stopped workspace with its last settings, and returns once it runs. It writes only to stderr.
func (w workspace) ensureRunning(ctx context.Context) (api.Status, error) {
	return w.start(ctx, new(pflag.FlagSet))
}

// start is like ensureRunning, but first applies the settings in flags. It can create a workspace, but never restarts a running one.
func (w workspace) start(ctx context.Context, flags *pflag.FlagSet) (api.Status, error) {
	s, spec, err := w.find(ctx)
	current := defaultSettings
	if err == nil {
		current = settingsOf(spec)
	} else if !errors.Is(err, errNoWorkspace) {
		return s, err
	}
	wanted := current.with(flags)
	switch err := wanted.check(); {
	case err != nil:
		return s, err
	case isStarted(s) && wanted == current:
		return w.awaitRunning(ctx)
	case isStarted(s) && len(s.Instances) > 0:
		return s, fmt.Errorf("your workspace is running with %s, and other settings would end its programs; "+
			"to change them, run `mezzo workspace stop` first, or to open it as it is, leave out those flags", current)
	}
	submission := job.Submission{Jobs: []job.Spec{wanted.spec(w.person)}, Restart: true, Expect: map[string]int{w.name: s.Number}}
	if err := w.app.client.Post(ctx, "/v1/jobs", submission, new(job.Receipt)); err != nil {
		if now, _, _ := w.find(ctx); now.Number > s.Number { // another command has just started the workspace
			return w.start(ctx, flags)
		}
		return s, err
	}
	if s.Number > 0 && !isStarted(s) {
		warn("Your workspace was %s.", workspaceState(s))
	}
	warn("Starting your workspace with %s", wanted)
	return w.confirmStart(ctx)
}

// confirmStart waits until a new instance runs, and checks that it has a shell. An image without a shell can briefly appear to run.
func (w workspace) confirmStart(ctx context.Context) (api.Status, error) {
	s, err := w.awaitRunning(ctx)
	if err != nil {
		return s, err
	}
	var output strings.Builder
	if code := w.runScript(ctx, s, confirmScript, jobtask.Command{Out: &output, Err: &output}); code != 0 {
		return s, startFailure(cmp.Or(output.String(), fmt.Sprint("exit status ", code)))
	}
	if note := strings.TrimSpace(output.String()); note != "" {
		warn("It runs without its image's entrypoint: %s. For details: mezzo logs --both %s", job.OneLine(note), w.name)
	}
	warn("It runs on %s, and keeps the files in %s. It stops by itself if it's idle for long.", runningIn(s).Host, homeOf(w.person))
	return s, nil
}

func startFailure(why string) error {
	const advice = "Check that its image exists, and has /bin/sh and sleep. To use another one, pass --image."
	return fmt.Errorf("your workspace didn't start: %s\n"+advice, job.OneLine(why))
}

// awaitRunning waits until a started workspace is running. In the meantime, it prints why the workspace is waiting.
func (w workspace) awaitRunning(ctx context.Context) (api.Status, error) {
	poller := oneOff{app: w.app, spec: job.Spec{Name: w.name}}
	s, err := poller.await(ctx, func(s api.Status) bool { return !isStarted(s) || runningIn(s) != nil || s.Person != w.person })
	switch {
	case ctx.Err() != nil:
		return s, interruptedError("your workspace still starts when it can; to cancel that: mezzo workspace stop")
	case err != nil:
		return s, err
	case s.Person != w.person:
		return s, w.notPrivate()
	case !isStarted(s):
		return s, startFailure(s.LastRun().Message)
	}
	return s, nil
}

// openShell connects the terminal to a new shell. Without a terminal, the shell reads its commands from standard input.
func (w workspace) openShell(ctx context.Context, s api.Status) error {
	shell := jobtask.Command{Terminal: term.IsTerminal(os.Stdin.Fd()), In: os.Stdin, Out: os.Stdout, Err: os.Stderr}
	switch code := w.runScript(ctx, s, shellScript, shell); code {
	case 0:
		return nil
	case exitNotRun:
		return exitError{code, errors.New("the shell has lost its connection to your workspace; to return to it: mezzo workspace start")}
	default:
		return exitError{code: code}
	}
}
