package command

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/encoding/jobtask"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// exitNotRun is the exit code for a command that didn't run to completion. `docker run` uses the same code.
const exitNotRun = 125

const exitNotRead = 141 // the exit code of `mezzo logs` when its output pipe closes, as after `| head`

// exitError makes the program exit with the given code. If cause is nil, no message is printed.
type exitError struct {
	code  int
	cause error
}

func (e exitError) Error() string { return fmt.Sprint("exit code ", e.code) }
func (e exitError) Unwrap() error { return e.cause }

// oneOff runs a single-instance batch job like a local command: it relays the output and the exit code, and stops the job on Ctrl-C.
type oneOff struct {
	app  *app
	spec job.Spec
	// login holds the flags for the masters' addresses and the user's credentials.
	login []string
	quiet bool
	// started, if set, is called when the command has started.
	started func(*job.Instance)
}

// run runs the job, and then removes it. It returns nil if the command succeeds, and an exitError otherwise.
func (o oneOff) run(ctx context.Context) error {
	o.spec.OneOff = true
	if err := o.submit(ctx, job.Submission{Jobs: []job.Spec{o.spec}}); err != nil {
		return exitError{exitNotRun, err}
	}
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	instance, err := o.follow(ctx, interrupt)
	if failed := o.submit(ctx, job.Submission{Stop: []string{o.spec.Name}, Purge: true}); failed != nil {
		warn("warning: remove the job %s: %v; the scheduler does that later", o.spec.Name, failed)
	}
	switch {
	case ctx.Err() != nil:
		return exitError{130, interruptedError("the command was stopped")}
	case err != nil:
		return exitError{exitNotRun, err}
	case instance.Phase == job.Succeeded:
		return nil
	}
	if code, exited := jobtask.ExitCode(instance.Message); exited && code != 0 {
		return exitError{code: code}
	}
	return exitError{exitNotRun, errors.New(instance.Message)}
}

// submit sends a submission. It ignores Ctrl-C, because an interrupted request could leave a job behind.
func (o oneOff) submit(ctx context.Context, s job.Submission) error {
	return o.app.client.Post(context.WithoutCancel(ctx), "/v1/jobs", s, new(job.Receipt))
}

// follow prints the command's output, and returns the command's instance once the command has ended. If ctx ends,
// follow stops the job, but keeps printing until the command ends or its kill timeout has run out.
func (o oneOff) follow(ctx context.Context, interrupt func()) (*job.Instance, error) {
	s, err := o.await(ctx, func(s api.Status) bool { return isOver(s) || startedIn(s) != nil })
	if err != nil {
		return nil, err
	}
	if startedIn(s) == nil {
		return nil, fmt.Errorf("the command didn't start: %s", s.LastRun().Message)
	}
	if o.started != nil {
		o.started(startedIn(s))
	}
	rest, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		time.AfterFunc(o.spec.Task.KillTimeout.Value()+20*time.Second, cancel)
		_ = o.submit(ctx, job.Submission{Stop: []string{o.spec.Name}}) // run removes the job later, and reports any error then
	})()
	var copies errgroup.Group
	for file, to := range map[string]*os.File{"stdout": os.Stdout, "stderr": os.Stderr} {
		args := []string{"logs", "--follow", "--ignore-interrupts", "--by-id", "--file=" + file, "--framework=" + s.Framework}
		args = append(args, o.login...)
		child := exec.CommandContext(rest, mezzoPath(), append(args, "--", startedIn(s).ID)...) //nolint:gosec // runs Mezzo's own CLI
		child.Stdout, child.Stderr = to, os.Stderr
		copies.Go(func() error {
			err := child.Run()
			if child.ProcessState.ExitCode() == exitNotRead {
				interrupt()
			}
			return err
		})
	}
	if s, err = o.await(rest, isOver); err != nil {
		return nil, err
	}
	if i := startedIn(s); i.Phase != job.Lost { // the rest of a lost instance's output would never arrive
		if err := copies.Wait(); err != nil && ctx.Err() == nil {
			warn("warning: the output may be incomplete: mezzo logs: %v", err)
		}
	}
	if i := startedIn(s); i.Phase == job.Stopped {
		return nil, errors.New(s.LastRun().Message)
	}
	return startedIn(s), nil
}

// await polls the job's status until done returns true. In the meantime, it prints why the job is waiting. It keeps
// polling while the schedulers are down, because tasks keep running without them.
func (o oneOff) await(ctx context.Context, done func(api.Status) bool) (api.Status, error) {
	said := ""
	for pause := (backoff.Backoff{First: 20 * time.Millisecond, Last: 250 * time.Millisecond}); ; {
		s, err := o.app.statusOf(ctx, o.spec.Name)
		answer, answered := errors.AsType[*leader.StatusError](err)
		refused := answered && answer.Status < http.StatusInternalServerError && answer.Status != http.StatusTooManyRequests
		if err != nil && ctx.Err() == nil && !refused {
			s.Waiting = "no job scheduler answers; trying again"
		} else if err != nil || done(s) {
			return s, err
		}
		if strings.Contains(s.Waiting, "can never start") {
			return s, errors.New(s.Waiting)
		}
		if !o.quiet && s.Waiting != said && s.Waiting != "" && s.Waiting != job.WaitingForOffers {
			warn("%s waits: %s", o.spec.Name, s.Waiting)
			said = s.Waiting
		}
		if err := pause.Wait(ctx); err != nil {
			return s, err
		}
	}
}

func isOver(s api.Status) bool { return !s.LastRun().Phase.Active() && len(s.Instances) == 0 }

// startedIn returns the instance that has started the command, or nil.
func startedIn(s api.Status) *job.Instance {
	for _, i := range slices.Concat(s.Instances, s.Ended) {
		if _, exited := jobtask.ExitCode(i.Message); exited || !i.Started.IsZero() || i.Phase == job.Succeeded {
			return i
		}
	}
	return nil
}
