package access

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// IsPreview reports whether the named job is part of a preview copy of the original group. That is true if the job's
// group is already a preview, or if the job's group is new and the original group exists.
//
// A copy that isn't recognized as a preview would share the original's data. So if the caller may view the named job,
// IsPreview also looks at the jobs that are hidden from the caller.
func (t *Team) IsPreview(ctx context.Context, name, original string) (bool, error) {
	view, err := t.List(ctx)
	if err != nil {
		return false, err
	}
	seen, err := t.sees(ctx, t.storedOrNot(view.Whole.Job(name), "", name))
	if err != nil {
		return false, err
	}
	state, group := view.Visible, path.Dir(name)
	if seen[0].allowed {
		state = view.Whole
	}
	_, isPreview := previewMakers(state)[group]
	return isPreview || !hasGroup(state, group) && hasGroup(state, original), nil
}

// hasGroup reports whether a group has jobs, or volumes left over from purged jobs.
func hasGroup(state *job.State, group string) bool {
	for key := range state.Homes {
		if strings.HasPrefix(key, group+"/") {
			return true
		}
	}
	return slices.ContainsFunc(state.Jobs(), func(j *job.Job) bool { return path.Dir(j.Name) == group })
}

// previewMakers maps each preview group to the principal who created it.
func previewMakers(state *job.State) map[string]string {
	makers := map[string]string{}
	for _, j := range state.Jobs() {
		if s := j.Spec(); s.Preview && path.Dir(j.Name) != "." {
			makers[path.Dir(j.Name)] = s.PreviewBy
		}
	}
	return makers
}

// preparePreviews completes and checks what a change does to previews.
func (t *Team) preparePreviews(ctx context.Context, ch *Change) error {
	t.markPreviews(ch.Jobs)
	state := t.state()
	inheritProjects(state, ch)
	if err := checkPreviewSecrets(state, t.standing, ch.Jobs); err != nil {
		return err
	}
	return t.addFreedSecrets(ctx, ch)
}

// inheritProjects sets Spec.PreviewOf in the copies that clients make of a preview's jobs, as for a restart or a one-off command.
func inheritProjects(state *job.State, ch *Change) {
	for n := range ch.Jobs {
		s := &ch.Jobs[n]
		if !s.Preview || s.PreviewOf != "" || !s.OneOff && ch.Expect[s.Name] == 0 {
			continue
		}
		for _, j := range state.Jobs() {
			if path.Dir(j.Name) == path.Dir(s.Name) {
				s.PreviewOf = cmp.Or(s.PreviewOf, j.PreviewOf())
			}
		}
	}
}

// markPreviews sets Spec.PreviewBy. A job that joins an existing preview is credited to the preview's creator, so that
// the creator can still remove all of the preview's jobs.
func (t *Team) markPreviews(jobs []job.Spec) {
	state := t.state()
	var makers map[string]string
	if slices.ContainsFunc(jobs, func(s job.Spec) bool { return s.Preview }) {
		makers = previewMakers(state)
	}
	for n := range jobs {
		switch s, stored := &jobs[n], state.Job(jobs[n].Name); {
		case !s.Preview:
			s.PreviewBy = ""
		case stored != nil:
			s.PreviewBy = stored.Spec().PreviewBy
		default:
			s.PreviewBy = cmp.Or(makers[path.Dir(s.Name)], t.caller.Principal)
		}
	}
}
