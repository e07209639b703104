package job

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// GroupRollback has what it takes to bring a group back to an earlier release.
type GroupRollback struct {
	// Releases is the history that the rollback was planned with, and Target is the release to go back to.
	Releases Releases
	Target   *Release
	// Versions has the versions to deploy again, with the counts that they get. Their secrets are still the old ones.
	Versions []*Version
	// Stop names the jobs that later releases have added. Stopped names those that stay stopped, because somebody has stopped them.
	Stop, Stopped []string
	Author        string
}

// PlanRollback says how a group would go back to a release. The number 0 means the last good one before the deployed one.
func (s *State) PlanRollback(group string, number int) (GroupRollback, error) {
	all := s.ReleasesOf(group)
	back := GroupRollback{Releases: all, Target: all.Get(cmp.Or(number, all.RollbackTarget()))}
	switch {
	case back.Target == nil && number == 0:
		return back, fmt.Errorf("earlier good release of %.130s: %w; see `mezzo job history %.130[1]s`", group, ErrNotFound)
	case back.Target == nil:
		return back, fmt.Errorf("release %d of %.130s: %w; see `mezzo job history %.130[2]s`", number, group, ErrNotFound)
	case back.Target.Phase != Succeeded:
		return back, fmt.Errorf("%w: release %d of %s hasn't succeeded; choose another from `mezzo job history %[3]s`",
			ErrConflict, number, group)
	}
	if err := back.addVersions(s.Job); err != nil {
		return back, err
	}
	back.addStops(s.Job)
	if len(back.Stopped) > 0 && len(back.Stopped) == len(back.Target.Versions) {
		return back, fmt.Errorf("%w: the group %s is stopped; to start it, run its file", ErrConflict, group)
	}
	return back, nil
}

func (back *GroupRollback) addVersions(find Finder) error {
	deployed := back.Releases.Deployed()
	origin := cmp.Or(back.Releases.Get(deployed.Origin()), deployed)
	for _, name := range slices.Sorted(maps.Keys(back.Target.Versions)) {
		j := find(name)
		earlier := back.Target.VersionOf(j)
		if earlier == nil {
			return fmt.Errorf("%w: release %d has the job %s, which was purged since; run that release's files again",
				ErrConflict, back.Target.Number, name)
		}
		v := WithScaledCount(*earlier, origin.VersionOf(j), j.Current())
		switch {
		case j.Stopped && deployed.Versions[name] != 0:
			back.Stopped = append(back.Stopped, name)
		case j.Stopped || !SameRelease(v, j.Current()) || *v.Spec.Count != *j.Spec().Count || j.Deployment.Phase == Failed:
			back.Versions = append(back.Versions, v)
		}
	}
	return nil
}

func (back *GroupRollback) addStops(find Finder) {
	added := map[string]bool{}
	for _, r := range back.Releases {
		for name := range r.Versions {
			if j := find(name); back.Target.Versions[name] == 0 && r.VersionOf(j) != nil && !j.Stopped {
				added[name] = true
			}
		}
	}
	back.Stop = slices.Sorted(maps.Keys(added))
}

// WithScaledCount returns an earlier version for a rollback. If the job was scaled since it got the version "deployed", which can be nil,
// the result has the current count.
func WithScaledCount(earlier Version, deployed, current *Version) *Version {
	if deployed != nil && earlier.Spec.Autoscale == nil && *deployed.Spec.Count != *current.Spec.Count {
		earlier.Spec.Count = current.Spec.Count
	}
	return &earlier
}
