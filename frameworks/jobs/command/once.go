package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// exitNotRun is the exit code for a command that didn't run to completion. `docker run` uses the same code.
const exitNotRun = 125

// exitError makes the program exit with the given code. If cause is nil, no message is printed.
type exitError struct {
	code  int
	cause error
}

func (e exitError) Error() string { return fmt.Sprint("exit code ", e.code) }
func (e exitError) Unwrap() error { return e.cause }

// oneOff runs a batch job that somebody waits for.
type oneOff struct {
	app  *app
	spec job.Spec
	// secrets has the values of the job's own secrets.
	secrets     map[string][]byte
	wait, quiet bool
	ended       func() // may be nil
}

func (o oneOff) start(ctx context.Context) error {
	o.spec.OneOff = true
	return o.post(ctx, "/v1/jobs", job.Submission{Jobs: []job.Spec{o.spec}, OwnSecrets: o.secrets})
}

// post sends a request. It ignores Ctrl-C, because an interrupted request could leave a job behind.
func (o oneOff) post(ctx context.Context, path string, body any) error {
	return o.app.client.Post(context.WithoutCancel(ctx), path, body, new(any))
}

// finish is the jobtask.Runner of a job that start has submitted.
func (o oneOff) finish(ctx context.Context, started jobtask.Started) (*mesos.TaskStatus, error) {
	if o.spec.Leased {
		leased, release := context.WithCancel(context.WithoutCancel(ctx))
		defer release()
		go o.renewLease(leased)
	}
	status, err := o.follow(ctx, started)
	if isDetached(ctx) {
		return nil, cmp.Or(o.post(ctx, "/v1/detach/"+url.PathEscape(o.spec.Name), nil), jobtask.ErrDetached)
	}
	if err == nil && o.ended != nil {
		o.ended()
	}
	if failed := o.post(ctx, "/v1/jobs", job.Submission{Stop: []string{o.spec.Name}, Purge: true}); failed != nil {
		warn("warning: remove the job %s: %v; the scheduler does that later", o.spec.Name, failed)
	}
	return status, err
}

func isDetached(ctx context.Context) bool { return errors.Is(context.Cause(ctx), jobtask.ErrDetached) }

// renewLease renews the job's lease until ctx ends. It ignores errors: if the lease expires, the job fails with a message that says so.
func (o oneOff) renewLease(ctx context.Context) {
	for backoff.Sleep(ctx, job.LeaseTime/6) == nil {
		_ = o.post(ctx, "/v1/lease/"+url.PathEscape(o.spec.Name), nil)
	}
}

// follow returns the status of the command once it has ended. If ctx ends, follow stops the job, but keeps waiting until the command
// ends or its kill timeout has run out.
func (o oneOff) follow(ctx context.Context, started jobtask.Started) (*mesos.TaskStatus, error) {
	s, err := o.await(ctx, func(s api.Status) bool { return isOver(s) || len(startedIn(s)) == s.Count })
	if err != nil {
		return nil, err
	}
	instances := startedIn(s)
	if len(instances) < s.Count {
		return nil, fmt.Errorf("the command didn't start: %s", s.LastRun().Message)
	}
	rest, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		if isDetached(ctx) {
			cancel()
			return
		}
		time.AfterFunc(o.spec.Task.KillTimeout.Value()+20*time.Second, cancel)
		_ = o.post(ctx, "/v1/jobs", job.Submission{Stop: []string{o.spec.Name}}) // finish removes the job later, and reports any error then
	})()
	started(o.describe(s.Framework, instances))
	isFirst := func(i *job.Instance) bool { return i.ID == instances[0].ID }
	s, err = o.await(rest, func(s api.Status) bool { return !slices.ContainsFunc(s.Instances, isFirst) })
	if err != nil && rest.Err() != nil {
		return nil, errors.New("it hasn't ended in time after it was stopped")
	} else if err != nil {
		return nil, err
	}
	return lastStatus(s, instances[0].ID), nil
}

func (o oneOff) describe(framework string, instances []*job.Instance) (all []jobtask.Instance) {
	for _, i := range instances {
		one := jobtask.Instance{Task: jobtask.Task{ID: i.ID, Framework: framework, Agent: i.Agent, Ended: !i.Phase.Active()}, Host: i.Host}
		for n, p := range i.Ports {
			outer, inner := uint16(p.Number), uint16(o.spec.Task.Ports[n].To) //nolint:gosec // ports have 16 bits
			one.Ports = append(one.Ports, jobtask.Port{Agent: outer, Container: cmp.Or(inner, outer), Protocol: p.Protocol})
		}
		all = append(all, one)
	}
	return all
}

// lastStatus says how an instance has ended, in the master's terms. If a peer's failure has ended it, the status is that of the peer.
func lastStatus(s api.Status, id string) *mesos.TaskStatus {
	i := &job.Instance{ID: id, Phase: s.LastRun().Phase, Message: s.LastRun().Message} // a large gang doesn't keep all of its instances
	if at := slices.IndexFunc(s.Ended, func(i *job.Instance) bool { return i.ID == id }); at >= 0 {
		i = s.Ended[at]
	}
	if i.Phase == job.Stopped && s.LastFailure != nil {
		i = s.LastFailure
	}
	status := &mesos.TaskStatus{TaskId: &mesos.TaskID{Value: &i.ID}, Message: &i.Message}
	switch i.Phase {
	case job.Failed:
		status.State, status.Reason = mesos.TaskState_TASK_FAILED.Enum(), mesos.TaskStatus_REASON_COMMAND_EXECUTOR_FAILED.Enum()
	case job.Lost:
		status.State = mesos.TaskState_TASK_LOST.Enum()
	case job.Stopped:
		status.State, status.Message = mesos.TaskState_TASK_KILLED.Enum(), &s.LastRun().Message
	default:
		status.State = mesos.TaskState_TASK_FINISHED.Enum()
	}
	return status
}

// eagerTime is how long await uses long polls. On a busy cluster, that takes many requests.
const eagerTime = 250 * time.Millisecond

// await polls the job's status until done returns true. In the meantime, it prints why the job is waiting. It keeps
// polling while the schedulers are down, because tasks keep running without them.
func (o oneOff) await(ctx context.Context, done func(api.Status) bool) (api.Status, error) {
	said, query := "", ""
	for began := time.Now(); ; {
		var s api.Status
		err := o.app.client.Get(ctx, "/v1/jobs/"+url.PathEscape(o.spec.Name)+query, &s)
		answer, answered := errors.AsType[*leader.StatusError](err)
		refused := answered && answer.Status < http.StatusInternalServerError && answer.Status != http.StatusTooManyRequests
		if err != nil && ctx.Err() != nil {
			return s, ctx.Err()
		} else if err != nil && !refused {
			s.Waiting = "no job scheduler answers; trying again"
		} else if err != nil || done(s) {
			return s, err
		}
		if !o.wait && strings.Contains(s.Waiting, "can never start") {
			return s, errors.New(s.Waiting)
		}
		if !o.quiet && s.Waiting != said && s.Waiting != "" && s.Waiting != job.WaitingForOffers {
			warn("%s waits: %s", o.spec.Name, s.Waiting)
			said = s.Waiting
		}
		pause := min(5*time.Millisecond+time.Since(began)/8, 250*time.Millisecond) // so that polling adds little to the wait
		query = ""
		if err == nil && time.Since(began) < eagerTime {
			query = "?wait=" + pause.Round(time.Millisecond).String()
			pause /= 8 // the answer can come at once, if the team is busy or the scheduler is older
		}
		if err := backoff.Sleep(ctx, pause); err != nil {
			return s, err
		}
	}
}

func isOver(s api.Status) bool { return !s.LastRun().Phase.Active() && len(s.Instances) == 0 }

// startedIn returns the instances that have started the command, in the order of their indexes.
func startedIn(s api.Status) (started []*job.Instance) {
	for _, i := range slices.Concat(s.Instances, s.Ended) {
		if _, exited := jobtask.ExitCode(i.Message); exited || !i.Started.IsZero() || i.Phase == job.Succeeded {
			started = append(started, i)
		}
	}
	slices.SortStableFunc(started, func(a, b *job.Instance) int { return a.Index - b.Index })
	return slices.CompactFunc(started, func(a, b *job.Instance) bool { return a.Index == b.Index })
}
