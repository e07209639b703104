package tasklist

import (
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
)

const pause = 300 * time.Millisecond

type lister struct {
	query

	client *api.Client
	report func(jobtask.Task) error
	// instance is set if the query names an instance. Name is then the name of the instance's job.
	instance string
	// seen has the IDs of the instances that have been reported or passed over.
	seen map[string]bool
	// open has the reported tasks that haven't ended.
	open []jobtask.Task
	// last is the most recently chosen instance, in its last known state.
	last *job.Instance
	// width is the length of the longest label so far. The looks field counts the polls.
	width, looks int
}

// List calls report for each task that matches a query. With Follow, it continues until all tasks have ended and no more will start.
func List(ctx context.Context, client *api.Client, wanted jobtask.Query, report func(jobtask.Task) error) error {
	q := query(wanted)
	q.Name = strings.TrimPrefix(q.Name, "/")
	q.All, q.Follow = q.All || q.group() != "", q.Follow && !q.Previous
	l := &lister{query: q, client: client, report: report, seen: map[string]bool{}}
	jobs, err := l.resolve(ctx)
	if err != nil {
		return err
	}
	if l.Results {
		return l.sendResults(jobs[0])
	}
	if err := l.begin(jobs); err != nil || !l.Follow {
		return err
	}
	for l.goesOn(jobs) {
		if jobs, err = l.await(ctx); err != nil {
			return err
		}
		if err := l.update(jobs); err != nil {
			return err
		}
	}
	return nil
}

func (l *lister) resolve(ctx context.Context) ([]*api.Status, error) {
	jobs, err := l.load(ctx)
	// A job with parameters is only a template, so list the jobs that were dispatched from it instead.
	if l.group() == "" && len(jobs) == 1 && len(jobs[0].Parameters) > 0 && jobs[0].DispatchOf == "" {
		l.Name, l.All = l.Name+"/", true
		jobs, err = l.load(ctx)
	}
	if err == nil && len(jobs) == 0 {
		return nil, fmt.Errorf("the group %s has no jobs; `mezzo job status` lists them", l.Name)
	}
	if !leader.IsStatus(err, http.StatusNotFound) {
		return jobs, err
	}
	name := l.Name
	dot := max(0, strings.LastIndexByte(name, '.'))
	for _, id := range []string{name, name[:dot]} { // name may be the ID of an instance, or of one of the instance's tasks
		if l.Name = job.NameOfInstance(id); l.Name == "" {
			break
		}
		if jobs, _ := l.load(ctx); len(jobs) == 1 && find(jobs[0], id) != nil {
			if l.instance = id; id != name {
				l.Task = name[dot+1:]
			}
			return jobs, l.checkInstance()
		}
	}
	return nil, err
}

func (l *lister) checkInstance() error {
	if l.Previous || l.Index != jobtask.AnyIndex {
		return fmt.Errorf("%s is an instance; --index and --previous need the name of its job, %s", l.instance, l.Name)
	}
	return nil
}

func find(s *api.Status, id string) *job.Instance {
	for _, i := range slices.Concat(s.Instances, s.Ended, []*job.Instance{s.LastFailure}) {
		if i != nil && i.ID == id {
			return i
		}
	}
	return nil
}

func (l *lister) load(ctx context.Context) (jobs []*api.Status, err error) {
	listed := []api.Status{{Job: job.Job{Name: l.Name}}}
	if l.group() != "" {
		if err := l.client.Get(ctx, "/v1/jobs", &listed); err != nil {
			return nil, err
		}
	}
	for _, brief := range listed {
		if !strings.HasPrefix(brief.Name, l.Name) {
			continue
		}
		s := &api.Status{}
		switch err := l.client.Get(ctx, "/v1/jobs/"+url.PathEscape(brief.Name), s); {
		case l.group() != "" && leader.IsStatus(err, http.StatusNotFound): // the job was just purged
		case err != nil:
			return nil, err
		default:
			jobs = append(jobs, s)
		}
	}
	return jobs, nil
}

// await polls the jobs after a pause. It retries while the schedulers are unavailable.
func (l *lister) await(ctx context.Context) ([]*api.Status, error) {
	for {
		if err := backoff.Sleep(ctx, pause); err != nil {
			return nil, err
		}
		jobs, err := l.load(ctx)
		refusal, answered := errors.AsType[*leader.StatusError](err)
		switch {
		case err == nil, answered && refusal.Status == http.StatusNotFound:
			return jobs, nil
		case answered && refusal.Status < http.StatusInternalServerError && refusal.Status != http.StatusTooManyRequests:
			return nil, err
		}
	}
}

// begin reports the tasks that currently match the query.
func (l *lister) begin(jobs []*api.Status) error {
	var tasks []jobtask.Task
	for _, s := range jobs {
		chosen, err := l.first(s)
		if err != nil {
			return err
		}
		some, err := l.take(s, chosen)
		if err != nil {
			return err
		}
		tasks = append(tasks, some...)
		for _, i := range l.known(s) {
			l.seen[i.ID] = l.seen[i.ID] || l.All || !i.Phase.Active() && l.last != nil && i.Launched.Before(l.last.Launched)
		}
	}
	switch {
	case len(tasks) > 0 || l.Follow && l.goesOn(jobs):
		return l.send(tasks)
	case l.group() != "":
		return fmt.Errorf("no job of the group %s has such a task; see `mezzo job status %[1]s`", l.Name)
	}
	return l.whyNone(jobs[0])
}

func (l *lister) first(s *api.Status) ([]*job.Instance, error) {
	switch {
	case l.instance != "":
		return []*job.Instance{find(s, l.instance)}, nil
	case l.From == "":
		return l.choose(s), nil
	case s.Framework != l.FromFramework || find(s, l.From) == nil:
		return nil, fmt.Errorf("task %s is no instance of job %s", l.From, s.Name)
	}
	return []*job.Instance{find(s, l.From)}, nil
}

func (l *lister) take(s *api.Status, chosen []*job.Instance) (all []jobtask.Task, err error) {
	for _, i := range chosen {
		tasks, err := l.tasks(s, i)
		if err != nil {
			return nil, err
		}
		all, l.seen[i.ID], l.last = append(all, tasks...), true, i
	}
	return all, nil
}

// send reports tasks that haven't been reported before, and adds those that haven't ended to l.open.
func (l *lister) send(tasks []jobtask.Task) error {
	for _, t := range tasks {
		l.width = max(l.width, len(t.Label))
	}
	for _, t := range tasks {
		if t.Width, t.New = l.width, l.looks > 0; !t.Ended {
			l.open = append(l.open, t)
		}
		if err := l.report(t); err != nil {
			return err
		}
	}
	return nil
}
