package scheduler

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// NameVolumes adds the team's prefix to volumes that have TeamPrefix, so that stored jobs have the real names. Call it after Normalize.
func (t *Team) NameVolumes(ctx context.Context, s *job.Submission) error {
	var asking []*job.Volume
	var keeping []*job.Spec
	var sample *job.Spec
	for n := range s.Jobs {
		for _, v := range s.Jobs[n].Task.VolumeRefs() {
			if v.TeamPrefix && v.Local() {
				asking, sample = append(asking, v), &s.Jobs[n]
			}
			v.TeamPrefix = false
		}
		spec := &s.Jobs[n]
		spec.ImageVolumePrefix = ""
		if stored := t.State().Job(spec.Name); spec.KeepImageVolumes && stored != nil && stored.Spec().KeepsImageVolumes() {
			spec.ImageVolumePrefix = stored.Spec().ImageVolumePrefix
		} else if spec.KeepImageVolumes {
			keeping, sample = append(keeping, spec), spec
		}
	}
	if sample == nil {
		return nil
	}
	prefix, allowed, err := t.volumePrefix(ctx, sample)
	if err != nil {
		return err
	}
	for _, spec := range keeping {
		if allowed { // otherwise, the job runs without these volumes, and its status lists the paths that aren't kept
			spec.ImageVolumePrefix = prefix + strings.ReplaceAll(spec.Name, "/", "_")
		}
	}
	used := t.State().LocalVolumes()
	for _, v := range asking {
		v.Name = t.fullName(v.Name, prefix, used)
	}
	return nil
}

// fullName returns a volume's name with the team's prefix. It prefers a prefix under which the volume already has data,
// so that changing the team's prefix doesn't give a database an empty volume.
func (t *Team) fullName(name, prefix string, used map[string]bool) string {
	for _, p := range slices.Concat([]string{prefix}, t.listedPrefixes(), t.usualPrefixes()) {
		if known := p + strings.TrimPrefix(name, p); used[known] {
			return known
		}
	}
	return prefix + strings.TrimPrefix(name, prefix)
}

// listedPrefixes returns the prefixes of a shared team's local volumes.
func (t *Team) listedPrefixes() (all []string) {
	for _, listed := range t.Settings().Volumes {
		if prefix, local := strings.CutPrefix(listed, job.LocalDriver+"/"); local {
			all = append(all, prefix)
		}
	}
	return all
}

func (t *Team) usualPrefixes() []string { return []string{"", t.Principal + "_", t.Principal + "-"} }

// volumePrefix returns the prefix of the team's local volumes, and whether the policies allow it. If the team's settings list prefixes,
// it returns the first. Otherwise, it asks the policies whether a test task may use each of usualPrefixes.
func (t *Team) volumePrefix(ctx context.Context, sample *job.Spec) (prefix string, allowed bool, _ error) {
	if listed := t.listedPrefixes(); len(listed) > 0 {
		return listed[0], true, nil
	}
	if t.Principal == "" {
		return "", true, nil
	}
	question, candidates := remoteauth.Question{Action: authorizer.RunTask, Framework: t.FrameworkInfo()}, t.usualPrefixes()
	for _, prefix := range candidates {
		probe := job.Spec{Name: sample.Name, Task: job.Task{
			Command: "true", Image: sample.Task.Image, User: sample.Task.User, Volumes: []job.Volume{{Path: "data", Name: prefix + "0"}},
		}}
		if err := probe.Normalize(); err != nil {
			return "", false, err
		}
		tasks, _ := t.Preview(&job.Version{Spec: probe, ImageDefaults: true})
		question.Tasks = append(question.Tasks, tasks...)
	}
	master := remoteauth.Checker{Config: remoteauth.Config{Masters: t.Masters, Unavailable: job.ErrUnavailable}}
	answer, err := master.Authorize(ctx, "", question)
	if err != nil { // don't wrap err: a 401 would seem to be about the caller's login
		return "", false, fmt.Errorf("%w: ask the policies for the prefix of the team's volumes: %s", job.ErrUnavailable, err.Error())
	}
	first := slices.IndexFunc(answer.Decisions, func(d remoteauth.Decision) bool { return d.Allowed })
	return candidates[max(first, 0)], first >= 0, nil
}
