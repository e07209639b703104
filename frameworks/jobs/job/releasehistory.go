package job

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// ReleasesOf returns the releases of a group, such as "shop/". If it has none stored, they are inferred from its jobs and its subgroups'.
func (s *State) ReleasesOf(group string) Releases {
	if stored := s.Releases[group]; stored != nil {
		return stored
	}
	return InferReleases(group, slices.DeleteFunc(s.Jobs(), func(j *Job) bool {
		return !strings.HasPrefix(j.Name, group) || s.Releases[s.Releases.Owner(j.Name)] != nil
	}))
}

// InferReleases works out a group's releases from its jobs' versions. It's for jobs that weren't submitted as a release, as in the store's
// formats up to 6, or through Marathon's API. All versions and stops of one submission have the same time.
func InferReleases(group string, jobs []*Job) (all Releases) {
	changes := map[int64]*Version{}
	jobs = slices.DeleteFunc(slices.Clone(jobs), func(j *Job) bool { return j.Purge || !j.Spec().Releasable() })
	for _, j := range jobs {
		versions := slices.DeleteFunc(slices.Clone(j.Versions), isScaledCopy)
		for n, v := range versions {
			if !isAutomatic(v) && (n == 0 || !SameRelease(versions[n-1], v)) {
				changes[v.Time.UnixNano()] = v
			}
		}
	}
	times := slices.Sorted(maps.Keys(changes))
	for _, at := range times[max(0, len(times)-KeptReleases):] {
		v := changes[at]
		r := &Release{Group: group, Number: all.NextNumber(), Time: v.Time, Author: v.Author, Phase: Succeeded, Versions: map[string]int{}}
		if good := all.LastGood(); good != nil {
			r.Previous, r.Fallback = good.Number, good.Number
		}
		if !slices.ContainsFunc(jobs, func(j *Job) bool { return !r.infer(j) }) {
			all = append(all, r)
		}
	}
	return all
}

// infer adds a job to the release, as it was at the release's time. It returns false if that version is no longer stored.
func (r *Release) infer(j *Job) bool {
	v := versionAt(j, r.Time)
	switch {
	case v == nil:
		return j.Versions[0].Number == 1
	case j.Stopped && !j.StopTime.IsZero() && !j.StopTime.After(r.Time):
		return true
	}
	r.Versions[j.Name] = v.Number
	if v.Time.Equal(r.Time) {
		r.Jobs = append(r.Jobs, j.Name)
	}
	switch {
	case !v.Time.Equal(r.Time) || hasWorked(j, v):
	case v == j.Current() && j.Deployment.Phase.Active() && r.Phase != Failed:
		r.Phase = Running
	default:
		r.Phase, r.Message = Failed, j.Name+" wasn't deployed completely"
	}
	return true
}

func versionAt(j *Job, at time.Time) *Version {
	for _, v := range slices.Backward(j.Versions) {
		if !v.Time.After(at) {
			return v
		}
	}
	return nil
}

// hasWorked reports whether a version, or a scaled or restarted one after it, has been stable. Batch jobs have no stable versions.
func hasWorked(j *Job, v *Version) bool {
	stable := []int{j.Stable}
	for _, o := range j.Versions {
		stable = append(stable, o.Previous)
	}
	return v.Spec.Type == Batch || slices.ContainsFunc(stable, func(n int) bool { return n >= v.Number && SameRelease(j.Version(n), v) })
}

// isScaledCopy reports whether the scheduler created this version to scale the old instances while an update was waiting.
func isScaledCopy(v *Version) bool {
	return strings.HasSuffix(v.Reason, "scaled while the update waits")
}

// isAutomatic reports whether the scheduler created this version to roll back a failed update.
func isAutomatic(v *Version) bool { return strings.Contains(v.Reason, ", because version ") }
