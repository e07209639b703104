package main

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// keepFillings reuses the running job's digest for each upload that has already filled a volume. Newer files wouldn't
// reach the volume, but a new digest would replace the job's instances.
func (a *app) keepFillings(ctx context.Context, jobs []job.Spec) {
	for n := range jobs {
		t := &jobs[n].Task
		if !slices.ContainsFunc(t.Uploads, func(up job.Upload) bool { return filledBy(t, up) != nil }) {
			continue
		}
		running := a.deployedTask(ctx, jobs[n].Name)
		for u := range t.Uploads {
			up := &t.Uploads[u]
			for _, earlier := range running.Uploads {
				if up.Digest == "" && isStoredAs(filledBy(t, *up), filledBy(&running, earlier)) {
					up.Digest, up.File = earlier.Digest, earlier.File
				}
			}
		}
	}
}

// filledBy returns the named volume at an upload's path, or nil.
func filledBy(t *job.Task, up job.Upload) *job.Volume {
	for n, v := range t.Volumes {
		if v.Name != "" && v.Path == up.Path {
			return &t.Volumes[n]
		}
	}
	return nil
}

// isStoredAs reports whether a volume in a job file matches a stored volume, whose name has the team's prefix. Either may be nil.
func isStoredAs(v, stored *job.Volume) bool {
	return v != nil && stored != nil && (stored.Name == v.Name || v.TeamPrefix && strings.HasSuffix(stored.Name, v.Name))
}

// deployedTask returns the task of a job's stable version. It's empty if the job has none or is stopped: its volumes may have been deleted
// then. It's also empty after an error, which the submission will report.
func (a *app) deployedTask(ctx context.Context, name string) job.Task {
	var s api.Status
	var history []api.Revision
	if a.client.Get(ctx, "/v1/jobs/"+url.PathEscape(name)+"?brief", &s) != nil || s.Stopped ||
		a.client.Get(ctx, "/v1/history/"+url.PathEscape(name), &history) != nil {
		return job.Task{}
	}
	for _, r := range history {
		if r.Number == s.Stable {
			return r.Spec.Task
		}
	}
	return job.Task{}
}
