package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// member is a job of a group, with its history.
type member struct {
	api.Status

	versions []api.Revision
}

// rollBackGroup undoes the last deployment of a group.
func rollBackGroup(ctx context.Context, a *app, group string) error {
	members, err := membersOf(ctx, a, group)
	if err != nil {
		return err
	}
	back, found := undoLastDeployment(members)
	if !found || len(back.Jobs)+len(back.Stop) == 0 {
		return fmt.Errorf("the group %s has no earlier deployment, is stopped, or has already gone back; see `mezzo job status %[1]s`", group)
	}
	err = a.submit(ctx, back)
	if leader.IsStatus(err, http.StatusForbidden) && len(back.Jobs) > 0 && len(back.Stop) > 0 { // deployers can't stop jobs
		warn("warning: %v\nTrying without stopping what the last deployment has added: %s", err, strings.Join(back.Stop, ", "))
		back.Stop = nil
		return a.submit(ctx, back)
	}
	return err
}

// membersOf returns the jobs of a group that come from its files.
func membersOf(ctx context.Context, a *app, group string) (members []member, _ error) {
	all, err := a.jobsOf(ctx, group)
	if err != nil {
		return nil, err
	}
	for _, s := range all {
		if s.DispatchOf != "" || s.OneOff || s.Purge {
			continue
		}
		versions, err := a.history(ctx, s.Name)
		if err != nil {
			return nil, err
		}
		if !versions[0].Spec.RunsRestic() {
			members = append(members, member{s, versions})
		}
	}
	return members, nil
}

// undoLastDeployment returns the request that takes back the latest change of a group. All versions of one deployment have the same time.
func undoLastDeployment(members []member) (back job.Submission, found bool) {
	var last time.Time
	for _, m := range members {
		if changed := m.lastChange(); !m.Stopped && changed.Time.After(last) {
			last = changed.Time
		}
	}
	back.Expect = map[string]int{}
	deployments := map[string]bool{}
	for _, m := range members {
		changed := m.lastChange()
		found = found || m.versions[0].Time.Before(last)
		switch {
		case m.Stopped || !changed.Time.Equal(last):
			continue
		case changed.Number == 1:
			back.Stop = append(back.Stop, m.Name)
		case !slices.ContainsFunc(m.versions, func(v api.Revision) bool { return v.Number > changed.Number && isAutomatic(v) }):
			m.addTo(&back, cmp.Or(changed.Previous, changed.Number-1))
		}
		deployments[m.Deployment.ID] = true
	}
	for _, m := range members {
		if m.Stopped && deployments[m.Deployment.ID] { // by --remove-orphans
			m.addTo(&back, m.Number)
		}
	}
	return back, found
}

// addTo adds one of the job's versions to a request, which then fails if somebody else changes the job first.
func (m member) addTo(s *job.Submission, number int) {
	n := slices.IndexFunc(m.versions, func(v api.Revision) bool { return v.Number >= number })
	s.Jobs, s.Expect[m.Name] = append(s.Jobs, m.versions[n].Spec), m.Number
}

// lastChange returns the latest version in which somebody has changed the job's settings. It's empty if there is none.
func (m member) lastChange() job.Version {
	for n, v := range slices.Backward(m.versions) {
		if v.Number == 1 || n > 0 && !reflect.DeepEqual(v.Spec, m.versions[n-1].Spec) && !isAutomatic(v) {
			return v.Version
		}
	}
	return job.Version{}
}

// isAutomatic reports whether the scheduler has added a version, to go back after a failed update.
func isAutomatic(v api.Revision) bool { return strings.Contains(v.Reason, ", because version ") }
