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

type member struct {
	api.Status

	versions []api.Revision
}

func rollBackGroup(ctx context.Context, a *app, group string) error {
	members, err := membersOf(ctx, a, group)
	if err != nil {
		return err
	}
	back, err := undoLastDeployment(members)
	if err != nil {
		return err
	}
	if len(back.Jobs)+len(back.Stop) == 0 {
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

// membersOf returns a group's jobs that were deployed from files. It skips dispatched jobs, one-off commands and backup jobs.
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

// undoLastDeployment returns a submission that reverts a group's latest deployment, or an empty one if there's nothing to
// go back to. Deployments are identified by time, because all versions and stops in one deployment have the same timestamp.
func undoLastDeployment(members []member) (back job.Submission, _ error) {
	var last time.Time
	for _, m := range members {
		if changed := m.lastTime(changesSettings); !m.Stopped && changed.After(last) {
			last = changed
		}
	}
	if last.IsZero() {
		return back, nil
	}
	back.Expect = map[string]int{}
	for _, m := range members {
		if err := m.undo(&back, last); err != nil {
			return job.Submission{}, err
		}
	}
	if !slices.ContainsFunc(members, func(m member) bool { return m.versions[0].Time.Before(last) }) {
		return job.Submission{}, nil
	}
	return back, nil
}

// undo adds changes to the submission that revert this job's part in the deployment at the given time. It fails if the
// job has since been stopped or given a new secret, because the user may have meant to undo that later change instead.
func (m member) undo(back *job.Submission, at time.Time) error {
	n := slices.IndexFunc(m.versions, func(v api.Revision) bool { return v.Time.Equal(at) && !isScaledCopy(v) })
	switch stopped := cmp.Or(m.StopTime, m.Deployment.Progress); {
	case m.Stopped && stopped.After(at):
		return fmt.Errorf("the group's last change stopped %s; to undo that, run the earlier file again. "+
			"To undo the deployment before it, first run `mezzo job stop --purge %[1]s`", m.Name)
	case m.Stopped && stopped.Equal(at): // stopped by --remove-orphans
		m.addTo(back, m.versions[len(m.versions)-1].Spec)
	case m.Stopped:
	case m.lastTime(changesSecret).After(at):
		return fmt.Errorf("the group's last change was to a secret of %s; to undo that, store the earlier value again, "+
			"or run `mezzo job rollback %[1]s --old-secrets`", m.Name)
	case n < 0 || slices.ContainsFunc(m.versions[n:], isAutomatic):
	case m.versions[n].Number == 1:
		back.Stop = append(back.Stop, m.Name)
	case n > 0 && !reflect.DeepEqual(m.versions[n].Spec, m.versions[n-1].Spec):
		m.addTo(back, m.specBefore(m.versions[n]))
	}
	return nil
}

// specBefore returns the job's spec from before the given version. If the job has since been scaled, the spec keeps the current count.
func (m member) specBefore(changed api.Revision) job.Spec {
	n := slices.IndexFunc(m.versions, func(v api.Revision) bool { return v.Number >= cmp.Or(changed.Previous, changed.Number-1) })
	spec, current := m.versions[n].Spec, m.versions[len(m.versions)-1].Spec
	if spec.Autoscale == nil && !reflect.DeepEqual(current.Count, changed.Spec.Count) {
		spec.Count = current.Count
	}
	return spec
}

// addTo adds a spec for this job to a submission. The submission will fail if someone else changes the job first.
func (m member) addTo(s *job.Submission, spec job.Spec) {
	s.Jobs, s.Expect[m.Name] = append(s.Jobs, spec), m.Number
}

// lastTime returns when a user last changed the job, or the zero time. The given function decides which changes count.
// The job's creation always counts.
func (m member) lastTime(changes func(from, to api.Revision) bool) time.Time {
	versions := slices.DeleteFunc(slices.Clone(m.versions), isScaledCopy)
	for n, v := range slices.Backward(versions) {
		if v.Number == 1 || n > 0 && changes(versions[n-1], v) && !isAutomatic(v) {
			return v.Time
		}
	}
	return time.Time{}
}

// changesSettings reports whether two versions differ. It ignores the count, because scaling isn't a deployment.
func changesSettings(from, to api.Revision) bool {
	from.Spec.Count = to.Spec.Count
	return !reflect.DeepEqual(from.Spec, to.Spec)
}

func changesSecret(_, to api.Revision) bool {
	return slices.ContainsFunc(to.Changes, func(line string) bool { return strings.HasPrefix(line, `secret "`) })
}

// isScaledCopy reports whether the scheduler created this version to scale the old instances while an update was waiting.
func isScaledCopy(v api.Revision) bool {
	return strings.HasSuffix(v.Reason, "scaled while the update waits")
}

// isAutomatic reports whether the scheduler created this version to roll back a failed update.
func isAutomatic(v api.Revision) bool { return strings.Contains(v.Reason, ", because version ") }
