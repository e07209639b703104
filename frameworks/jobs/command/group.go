package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// isGroup reports whether an argument names a group of jobs, such as "shop/". The trailing slash is required, so that a
// mistyped job name can't stop a whole group. Job names never end with a slash.
func isGroup(name string) bool { return strings.HasSuffix(name, "/") }

// jobsBelow returns the jobs in a group, such as "shop/", and in its subgroups.
func (a *app) jobsBelow(ctx context.Context, group string) (all []api.Status, err error) {
	err = a.client.Get(ctx, "/v1/jobs", &all)
	return slices.DeleteFunc(all, func(s api.Status) bool { return !strings.HasPrefix(s.Name, group) }), err
}

// jobsOf is like jobsBelow, but an empty group is an error.
func (a *app) jobsOf(ctx context.Context, group string) ([]api.Status, error) {
	all, err := a.jobsBelow(ctx, group)
	if err == nil && len(all) == 0 {
		err = fmt.Errorf("group %q: %w; `mezzo job status` lists all jobs", group, job.ErrNotFound)
	}
	return all, err
}

func (a *app) expandGroups(ctx context.Context, names []string) ([]string, error) {
	jobs := slices.DeleteFunc(slices.Clone(names), isGroup)
	for _, name := range names {
		if !isGroup(name) {
			continue
		}
		members, err := a.jobsOf(ctx, name)
		if err != nil {
			return nil, err
		}
		for _, s := range members {
			if !slices.Contains(jobs, s.Name) {
				jobs = append(jobs, s.Name)
			}
		}
	}
	return jobs, nil
}

// stop stops jobs and groups. A job in a group can disappear before the request arrives, as workers often do. If so, stop retries.
func (a *app) stop(ctx context.Context, args []string, s job.Submission) (err error) {
	for tried := []string(nil); ; {
		names, failed := a.expandGroups(ctx, args)
		if failed != nil || slices.Equal(names, tried) {
			return cmp.Or(failed, err)
		}
		s.Stop = names
		a.warnOfOthersRuns(ctx, names)
		if err = a.submit(ctx, s); !leader.IsStatus(err, http.StatusNotFound) {
			return err
		}
		tried = names
	}
}

// suggestGroup adds a hint to the error about a missing job, if there is a group with that name.
func (a *app) suggestGroup(ctx context.Context, name string, err error) error {
	if !leader.IsStatus(err, http.StatusNotFound) || isGroup(name) {
		return err
	}
	if members, failed := a.jobsBelow(ctx, name+"/"); failed != nil || len(members) == 0 {
		return err
	}
	return fmt.Errorf("%w; for all jobs of the group, write %s/", err, name)
}

func (a *app) statusOf(ctx context.Context, name string) (s api.Status, err error) {
	err = a.client.Get(ctx, "/v1/jobs/"+url.PathEscape(name), &s)
	return s, err
}

func (a *app) listGroup(ctx context.Context, group string, filter ownerFilter) error {
	members, err := a.jobsOf(ctx, group)
	if err != nil {
		return err
	}
	members = filter.apply(members)
	for n, s := range members {
		whole, err := a.statusOf(ctx, s.Name)
		if err == nil {
			members[n] = whole
		} else if !leader.IsStatus(err, http.StatusNotFound) { // a 404 means that the job has just been purged
			return err
		}
	}
	return a.show(members, func() {
		// Scripts take an address from the end of the line, so the ports must stay last.
		printTable("JOB TYPE STATUS PORTS", members, func(s api.Status) []any { return []any{s.Name, s.Type, listedSummary(s), portsOf(s)} })
	})
}

// portsOf describes the ports of a job's first serving instance.
func portsOf(s api.Status) string {
	at := slices.IndexFunc(s.Instances, (*job.Instance).Serving)
	if at < 0 {
		return ""
	}
	var ports []string
	for _, p := range s.Instances[at].Ports {
		ports = append(ports, p.Name+"="+addressOf(s.Instances[at], p))
	}
	return strings.Join(ports, " ")
}

// addressOf returns where a port is published, or only the number of a private port.
func addressOf(i *job.Instance, p job.BoundPort) string {
	if p.Private {
		return strconv.Itoa(p.Number)
	}
	return i.AddressOf(p)
}

// restartGroup replaces the instances of a group's services. It skips stopped jobs, and batch jobs, which would redo their work.
func (a *app) restartGroup(ctx context.Context, group string, pull bool) error {
	members, err := a.jobsOf(ctx, group)
	if err != nil {
		return err
	}
	s := job.Submission{Restart: true, Pull: pull, Expect: map[string]int{}}
	for _, member := range members {
		if member.Stopped || member.Type == job.Batch {
			continue
		}
		all, err := a.history(ctx, member.Name)
		if err != nil {
			return err
		}
		current := all[len(all)-1]
		s.Jobs, s.Expect[member.Name] = append(s.Jobs, current.Spec), current.Number
	}
	if len(s.Jobs) == 0 {
		return fmt.Errorf("the group %s has no services that are running; to start them, run their file", group)
	}
	return a.submit(ctx, s)
}

// group returns the group that all the jobs share, without a trailing slash, or "" if there is none.
func (l *loaded) group() string {
	group := path.Dir(l.Jobs[0].Name)
	if group == "." || slices.ContainsFunc(l.Jobs, func(s job.Spec) bool { return path.Dir(s.Name) != group }) {
		return ""
	}
	return group
}

// has reports whether the loaded files define the named job. A job whose Compose profile is disabled counts as defined.
func (l *loaded) has(name string) bool {
	return slices.ContainsFunc(l.Jobs, func(s job.Spec) bool { return s.Name == name }) || l.Project != nil && slices.Contains(l.Project.Inactive, name)
}

// orphans returns the active jobs that are in the same group as the loaded jobs, but are no longer defined in the files.
func (a *app) orphans(ctx context.Context, l *loaded) (names []string, _ error) {
	group := l.group()
	if group == "" {
		return nil, errors.New(`--remove-orphans needs a file whose jobs are all in one group, such as "shop/web" and "shop/db"`)
	}
	members, err := a.jobsBelow(ctx, group+"/")
	for _, s := range members {
		if path.Dir(s.Name) == group && !s.Stopped && s.DispatchOf == "" && !s.OneOff && !l.has(s.Name) {
			names = append(names, s.Name)
		}
	}
	return names, err
}

// reportOrphans warns about jobs whose services have been removed from a Compose project.
func (a *app) reportOrphans(ctx context.Context, l *loaded) {
	names, _ := a.orphans(ctx, l) // ignore errors, because a user may be allowed to run jobs but not to list them
	if len(names) > 0 {
		warn("warning: the project has no service for these jobs of its group: %s; to stop them, pass --remove-orphans", strings.Join(names, ", "))
	}
}
