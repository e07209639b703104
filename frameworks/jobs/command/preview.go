package command

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/compose"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

func (a *app) newPreviewName() *cobra.Command {
	c := command("preview-name PROJECT NAME", "Print the group of a project's preview",
		"mezzo job preview-name shop pr-12\nmezzo job stop --purge --volumes \"$(mezzo job preview-name shop pr-12)/\"",
		func(ctx context.Context, args []string) error {
			project := compose.GroupName(args[0])
			short, long, err := a.readPreviews(ctx, project, compose.GroupName(args[1]))
			if err != nil {
				return err
			}
			for _, p := range []*storedPreview{long, short} {
				if p.exists() && (p.project == project || p == short && p.project == "") {
					return a.show(p.group, func() { say("%s", p.group) })
				}
			}
			return fmt.Errorf("preview %q of the project %q: %w; `mezzo job status` lists all jobs", args[1], args[0], job.ErrNotFound)
		})
	c.Long = c.Short + ". NAME is what you have passed to --project-name.\n" +
		"The group is NAME, or NAME-PROJECT if another project had that name first."
	return c
}

// storedPreview is what the cluster has of a preview.
type storedPreview struct {
	group string
	// project is empty if there is no such preview, or if it's from a job file or from 0.3.0.
	project string
	jobs    []string
	volumes []string
}

func (p *storedPreview) exists() bool { return len(p.jobs) > 0 }

// isForeign reports whether the preview is another project's. If it names no project, it's foreign unless l has one of its services.
func (p *storedPreview) isForeign(l *loaded) bool {
	if p.project != "" {
		return p.project != l.Project.Original
	}
	return p.exists() && !slices.ContainsFunc(p.jobs, l.has)
}

// readPreviews returns the two groups that a project's preview can be in: the one with its name, and the one for a clash.
func (a *app) readPreviews(ctx context.Context, project, name string) (short, long *storedPreview, _ error) {
	short, long = &storedPreview{group: name}, &storedPreview{group: compose.LongPreviewName(name, project)}
	all, err := a.jobsBelow(ctx, "")
	if err != nil && !leader.IsStatus(err, http.StatusForbidden) { // a user may be allowed to run jobs but not to list them
		return nil, nil, err
	}
	return short, long, cmp.Or(short.read(ctx, a, all), long.read(ctx, a, all))
}

func (p *storedPreview) read(ctx context.Context, a *app, all []api.Status) error {
	for _, s := range all {
		if path.Dir(s.Name) != p.group {
			continue
		}
		versions, err := a.history(ctx, s.Name)
		if err != nil && !leader.IsStatus(err, http.StatusNotFound) { // a 404 means that the job has just been purged
			return err
		}
		for _, v := range versions {
			if !v.Spec.Preview {
				break
			}
			p.project, p.jobs = cmp.Or(p.project, v.Spec.PreviewOf), append(p.jobs, s.Name)
			for _, volume := range v.Spec.Task.Volumes {
				p.volumes = append(p.volumes, volume.Name)
			}
		}
	}
	return nil
}

// placePreview decides whether a project is a preview, and in which group. It updates options, and translates the project again.
// If mayGuess is false, the user has asked for a preview.
func (a *app) placePreview(ctx context.Context, options *compose.Options, l *loaded, mayGuess bool) (*loaded, error) {
	project := l.Project
	chosen, long, err := a.readPreviews(ctx, project.Original, project.Name)
	if err != nil {
		return nil, err
	}
	hasLongName := long.project == project.Original
	if mayGuess && !hasLongName {
		if preview, err := a.isPreview(ctx, *options, project); !preview {
			return l, err
		}
	}
	if hasLongName || chosen.isForeign(l) {
		warn("note: another project had the name %s first, so this preview is %s", project.Name, long.group)
		chosen, options.Name, options.Original = long, long.group, project.Original
	}
	options.Preview, options.StoredVolumes = true, chosen.volumes
	if l, err = translate(ctx, *options); err != nil {
		return nil, err
	}
	if mayGuess && !chosen.exists() && len(l.Project.Replaced) > 0 { // after a wrong guess, empty volumes would replace real data
		replaced := slices.Compact(slices.Sorted(slices.Values(l.Project.Replaced)))
		return nil, fmt.Errorf("%s could be a preview or a lasting project; pass --preview to get empty volumes in place of %s, "+
			"or --preview=false to use that data", l.Project.Name, strings.Join(replaced, ", "))
	}
	return l, nil
}

// isPreview asks the scheduler whether a project that the user has renamed is a preview copy.
func (a *app) isPreview(ctx context.Context, options compose.Options, renamed *compose.Project) (preview bool, _ error) {
	options.Name = ""
	original, err := compose.Load(ctx, options)
	if err != nil || original.Name == renamed.Name {
		return false, nil //nolint:nilerr // a project that loads only with --project-name isn't a copy of another project
	}
	err = a.client.Get(ctx, "/v1/preview/"+url.PathEscape(renamed.Jobs[0].Name)+"?of="+url.QueryEscape(original.Name), &preview)
	return preview, err
}
