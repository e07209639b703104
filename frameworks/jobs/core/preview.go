package core

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// checkPreviews returns an error if a preview would share its group with another project. The command chooses a free name,
// but two commands can choose the same one at once.
func (c *Core) checkPreviews(specs []job.Spec) error {
	if !slices.ContainsFunc(specs, func(s job.Spec) bool { return s.Preview }) {
		return nil
	}
	projects, hasJobs := map[string]string{}, map[string]bool{} // projects has an entry for each group that is a preview
	for name, e := range c.cache.Jobs {
		group := path.Dir(name)
		hasJobs[group] = true
		if e.Spec().Preview {
			projects[group] = cmp.Or(projects[group], e.PreviewOf())
		}
	}
	for _, s := range specs {
		group := path.Dir(s.Name)
		switch project, isPreview := projects[group]; {
		case !s.Preview:
			continue
		case project != "" && s.PreviewOf == "":
			return fmt.Errorf("%w: %s is the preview of a project; upgrade mezzo, or set preview_of in a job file", job.ErrConflict, group)
		case project != "" && project != s.PreviewOf:
			return fmt.Errorf("%w: %s is a preview of another project; run the command again, and it adds your project to the name",
				job.ErrConflict, group)
		case !isPreview && hasJobs[group] && s.PreviewOf != "":
			return fmt.Errorf("%w: %s has lasting jobs, so it can't become a preview; use another name", job.ErrConflict, group)
		}
		projects[group] = s.PreviewOf
	}
	return nil
}
